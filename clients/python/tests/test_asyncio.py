"""If these fail, a cancelled task leaves a lock held for nobody, or a watch loses a change."""

import asyncio
import os
import sys
import threading
import time
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import fencekv
from support import PATIENCE, Remote, fault, http, shared_cluster, wait_for

ACQUIRE, RELEASE, SEAL = "POST /v1/acquire/", "POST /v1/release/", "POST /v1/seal/"
LONG = 3600  # no lease or wait ends by itself during a test


async def until(condition: Callable[[], object]) -> None:
    await asyncio.to_thread(wait_for, condition)


class Asyncio(unittest.IsolatedAsyncioTestCase):
    """kv reaches the cluster through a gate, and other directly. Nobody else uses key."""

    def setUp(self) -> None:
        self.cluster = shared_cluster()
        self.gate = Remote(self.cluster.do("gate"))
        self.kv = fencekv.AsyncClient(self.gate.endpoints, timeout=45)
        self.other = fencekv.Client(self.cluster.endpoints, timeout=45)
        self.key = self.id()
        self.other.put(self.key + "-ready", "")

    def lock_state(self) -> tuple[bool, int]:
        """Return whether the lock is held, and how many wait for it."""
        locks = http(f"{self.cluster.endpoints[0]}/v1/locks?prefix={self.key}")["locks"]
        return any(lock["held"] for lock in locks), sum(lock.get("waiting", 0) for lock in locks)

    def requests(self, match: str) -> list[Any]:
        return [r for r in self.gate.do("requests") if r["line"].startswith(match)]

    def fault(self, do: str, match: str) -> None:
        self.gate.do("faults", [fault(do, match)])

    async def work(self, seconds: float = LONG) -> None:
        async with self.kv.lock(self.key, ttl=LONG, wait=LONG) as lease:
            await lease.sleep(seconds)

    async def cancel(self, task: asyncio.Future[Any]) -> None:
        """Cancel again and again, as some frameworks do."""
        end = time.monotonic() + PATIENCE
        while task.cancel():
            self.assertLess(time.monotonic(), end, "the task does not end")
            await asyncio.wait([task], timeout=0.01)
        self.assertTrue(task.cancelled())

    async def test_has_all_of_the_blocking_api(self) -> None:
        with self.other.lock(self.key + "-2") as plain, self.other.watch(self.key) as changes:
            async with self.kv.lock(self.key) as lease, self.kv.watch(self.key) as watch:
                for blocking, awaited in (self.other, self.kv), (plain, lease), (changes, watch):
                    public = {name for name in dir(blocking) if not name.startswith("_")}
                    self.assertEqual(public - set(dir(awaited)), set())

    async def test_lost_lease(self) -> None:
        with self.assertRaises(fencekv.LeaseLostError):
            async with self.kv.lock(self.key, ttl=LONG) as lease:
                await lease.put(self.key, "A")
                with self.assertRaises(fencekv.LockHeldError):
                    async with self.kv.lock(self.key):
                        self.fail("two hold the lock")
                http(f"{self.cluster.endpoints[0]}/v1/revoke/{self.key}", b"")
                with self.assertRaises(fencekv.StaleOwnerError):
                    await lease.put(self.key, "late")
        self.assertEqual((await self.kv.get(self.key)).text, "A")

    async def test_cancel_while_waiting(self) -> None:
        with self.other.lock(self.key, ttl=LONG):
            task = asyncio.create_task(self.work())
            await until(lambda: self.lock_state() == (True, 1))
            await self.cancel(task)
            await until(lambda: self.lock_state() == (True, 0))
        self.assertEqual(self.lock_state(), (False, 0))

    async def test_cancel_while_the_grant_is_on_its_way(self) -> None:
        self.fault("hold-answer", ACQUIRE)
        task = asyncio.create_task(self.work())
        await until(lambda: self.lock_state()[0])
        await self.cancel(task)
        await until(lambda: not self.lock_state()[0])

    async def test_cancel_while_the_acquire_is_on_its_way(self) -> None:
        self.fault("hold-request", ACQUIRE)
        task = asyncio.create_task(self.work())
        await until(lambda: self.requests(ACQUIRE))
        await self.cancel(task)
        await until(lambda: any(r["status"] for r in self.requests(SEAL)))
        self.gate.do("release")
        await until(lambda: self.requests(ACQUIRE)[0]["status"])
        self.assertEqual(self.lock_state(), (False, 0))

    async def test_cancel_before_the_task_sees_its_grant(self) -> None:
        task = asyncio.create_task(self.work())
        await asyncio.sleep(0)
        wait_for(lambda: self.lock_state()[0])  # blocks the loop
        await self.cancel(task)
        await until(lambda: not self.lock_state()[0])

    async def test_cancel_during_the_release(self) -> None:
        self.fault("lose-request", RELEASE)
        task = asyncio.create_task(self.work(0))
        while not self.requests(RELEASE):
            await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])
        await until(lambda: not self.lock_state()[0])

    async def test_only_a_second_cancel_cuts_the_release_short(self) -> None:
        self.fault("hold-request", RELEASE)
        holds = asyncio.Event()

        async def hold() -> None:
            async with self.kv.lock(self.key, ttl=LONG) as lease:
                holds.set()
                await lease.sleep()

        task = asyncio.create_task(hold())
        await holds.wait()
        with mock.patch("fencekv._jobs._CLEANUP_TIMEOUT", 0):
            task.cancel()
            await until(lambda: self.requests(RELEASE))
            self.assertFalse(task.done(), "the task has not waited for its release")
            task.cancel()
            await asyncio.wait([task])
        self.assertEqual(self.lock_state(), (True, 0))
        self.gate.do("release")
        await until(lambda: not self.lock_state()[0])

    async def test_exit_with_a_holder_and_a_waiter(self) -> None:
        code = f"""if True:
            import asyncio, fencekv, sys
            kv = fencekv.AsyncClient({self.gate.endpoints}, timeout=45)
            async def work():
                async with kv.lock({self.key!r}, ttl={LONG}, wait={LONG}) as lease:
                    await lease.sleep()
            async def main():
                tasks = [asyncio.create_task(work()) for _ in range(2)]
                await asyncio.to_thread(sys.stdin.read)
            fencekv._jobs._CLEANUP_TIMEOUT = {PATIENCE}
            asyncio.run(main())
        """
        pipe = asyncio.subprocess.PIPE
        child = await asyncio.create_subprocess_exec(
            sys.executable, "-c", code, stdin=pipe, stderr=pipe
        )
        await until(lambda: self.lock_state() == (True, 1))
        assert child.stdin
        child.stdin.close()
        self.assertEqual(await child.communicate(), (None, b""))
        self.assertEqual(self.lock_state(), (False, 0))

    async def test_waiters_do_not_hold_up_the_holder(self) -> None:
        count = 70  # more than any pool has threads

        async def increment() -> None:
            async with self.kv.lock(self.key, wait=LONG) as lease:
                await lease.put(self.key, str((await self.kv.get(self.key)).json() + 1))

        async with self.kv.lock(self.key, ttl=LONG) as lease:
            tasks = asyncio.gather(*(increment() for _ in range(count)))
            await until(lambda: self.lock_state() == (True, count))
            await lease.put(self.key, "0")
        await tasks
        self.assertEqual(self.other.get(self.key).json(), count)

    async def test_cancelled_wait_for_an_event_loses_none(self) -> None:
        async with self.kv.watch(self.key + "/") as watch:
            start = watch.revision
            task = asyncio.create_task(watch.__anext__())
            await until(lambda: self.requests("GET /v1/watch"))
            await self.cancel(task)
            written = [(await self.kv.put(self.key + "/a", text)).revision for text in "12"]
            self.assertEqual(watch.revision, start)
            seen = []
            async for event in watch:
                seen.append(event.revision)
                if event.revision == written[-1]:
                    await watch.close()
            self.assertEqual((seen, watch.revision), (written, written[-1]))

    async def test_events_share_a_thread(self) -> None:
        async with self.kv.watch(self.key) as watch:
            written = [self.other.put(self.key, "small").revision for _ in range(20)]
            with mock.patch("threading.Thread", wraps=threading.Thread) as thread:
                seen = [(await watch.__anext__()).revision for _ in written]
        self.assertEqual(seen, written)
        self.assertEqual(thread.call_count, 1)

    async def test_watch_reads_ahead_only_a_little(self) -> None:
        async with self.kv.watch(self.key) as watch:
            written = [self.other.put(self.key, bytes(250_000)).revision for _ in range(8)]
            before = set(threading.enumerate())
            seen = [(await watch.__anext__()).revision]
            readers = set(threading.enumerate()) - before
            await until(lambda: not any(reader.is_alive() for reader in readers))
            self.assertEqual(watch.revision, written[0])
            seen += [(await watch.__anext__()).revision for _ in written[1:]]
        self.assertEqual(seen, written)

    async def test_watch_continues_in_a_forked_child(self) -> None:
        def continue_in_child() -> int:
            if pid := os.fork():
                return os.waitpid(pid, 0)[1]
            try:
                written = self.other.put(self.key, "2").revision
                event = asyncio.run(asyncio.wait_for(watch.__anext__(), PATIENCE))
                os._exit(event.revision != written)
            finally:
                os._exit(2)

        async with self.kv.watch(self.key) as watch:
            self.other.put(self.key, "1")
            await watch.__anext__()
            self.assertEqual(await asyncio.to_thread(continue_in_child), 0)
            self.assertEqual((await watch.__anext__()).changes[0].text, "2")

    async def test_async_with_on_the_blocking_client(self) -> None:
        with self.assertRaisesRegex(TypeError, "AsyncClient"):
            async with self.other.lock(self.key, ttl=LONG):
                self.fail("the block has run")
        self.assertEqual(self.lock_state(), (False, 0))
