"""If these fail, a live server drops out of its list, or a stopped one stays in it."""

import asyncio
import queue
import threading
import time
from collections.abc import Iterator
from unittest import mock

import fencekv
from support import PATIENCE, Story, fault, in_thread, problem, start_cluster, wait_for

ACQUIRE = "POST /v1/acquire/"

patient_close = mock.patch("fencekv._register._CLOSE_PATIENCE", PATIENCE)  # for a busy machine


def missing(trees: Iterator[fencekv.Tree]) -> dict[str, bool]:
    """Return for each value of the next tree whether its key is missing."""
    return {e.text: e.missing for e in in_thread(next, trees).result(PATIENCE).values()}


class Register(Story):
    @patient_close
    def test_keys(self) -> None:
        prefix = self.key + "/"
        for name, value, key in (
            (prefix, "[::1]:80", "[::1]:80"),
            (prefix, "..", "5ec1f7e700f37c3d"),
            (prefix, "a\n", "87428fc522803d31"),
            (prefix + "own", "", "own"),
        ):
            with self.kv.register(name, value, ttl=900) as registration:
                wait_for(lambda: registration.listed)
                (entry,) = self.other.tree(prefix).values()
                self.assertEqual((entry.key, entry.text, entry.leased), (prefix + key, value, True))
            self.assertFalse(registration.listed or self.other.tree(prefix))
        self.assertRaises(ValueError, self.kv.register, "", "v")
        self.assertRaises(ValueError, self.kv.register, prefix, "v", ttl=0)

    @patient_close
    def test_close_during_put(self) -> None:
        """The first copy arrives only after the key was removed."""
        self.faults(fault("hold-request", ACQUIRE))
        with self.kv.register(self.key, "v", ttl=900):
            wait_for(lambda: self.requests(ACQUIRE))
        self.gate.do("release")
        wait_for(lambda: self.requests(ACQUIRE)[0]["status"])
        self.assertFalse(self.other.tree(self.key))

    def test_outage(self) -> None:
        errors: queue.SimpleQueue[fencekv.Error] = queue.SimpleQueue()
        with self.kv.register(self.key, "v", ttl=1, on_error=errors.put) as registration:
            wait_for(lambda: registration.listed)
            self.faults(fault("lose-request", times=-1))
            self.assertIsInstance(errors.get(timeout=PATIENCE), fencekv.UnavailableError)
            self.assertFalse(registration.listed or self.other.tree(self.key))
            self.faults()
            wait_for(lambda: self.other.tree(self.key))
            self.faults(fault("hold-request", times=-1))
            in_thread(registration.close).result(10)

    def test_refusal(self) -> None:
        self.faults(problem("forbidden", 403, ACQUIRE))
        on_error = mock.Mock(side_effect=KeyError)
        with self.assertLogs("fencekv"), self.kv.register(self.key, "v", on_error=on_error):
            wait_for(lambda: self.other.tree(self.key))
        self.assertEqual([call.args[0].code for call in on_error.call_args_list], ["forbidden"])

    def test_late_grant_takes_effect_soon(self) -> None:
        self.other.put(self.key + "/n", "1")
        self.faults(problem("forbidden", 403, ACQUIRE, times=-1))
        errors: list[Exception] = []
        for start, args in (self.kv.register, [self.key, "v"]), (self.kv.config, [self.key + "/"]):
            with mock.patch("fencekv._register.Registration._sleep") as sleep:
                with start(*args, on_error=errors.append):
                    wait_for(lambda: sleep.call_count > 20)
            self.assertLess(max(call.args[1] for call in sleep.call_args_list), 28)
        self.assertEqual([type(error) for error in errors], [fencekv.AccessError] * 2)
        self.assertIn("rollouts can't see this program", str(errors[1]))

    @mock.patch("fencekv._follow._GRACE", 5)
    def test_new_cluster(self) -> None:
        prefix, new = self.key + "/", start_cluster()
        new.do("leader")
        self.other.put(prefix + "plain", "plain")
        self.other.put_with_ttl(prefix + "dead", "dead", 900)
        with self.kv.register(prefix, "live", ttl=900) as registration:
            wait_for(lambda: registration.listed)
            kept, bare = self.kv.follow(prefix, keep_leased=True), self.kv.follow(prefix)
            for trees in kept, bare:
                self.assertEqual(missing(trees), {"dead": False, "live": False, "plain": False})
            self.faults(fault("lose-request", "POST", times=-1))
            self.gate.do("reroute", {"endpoints": new.endpoints})
            self.assertEqual(missing(bare), {})
            self.assertEqual(missing(kept), {"dead": True, "live": True})
            self.faults()
            while (now := missing(kept)) != {"live": False}:
                self.assertIn("live", now)

    def test_follow_through_outage(self) -> None:
        """The watch works, but the cluster serves no reads."""
        self.other.put_with_ttl(self.key, "v", 900)
        trees = self.kv.follow(self.key, keep_leased=True)
        self.assertEqual(missing(trees), {"v": False})
        self.faults(problem("no_leader", 503, "GET /v1/kv", times=-1))
        with mock.patch("time.time", lambda clock=time.time: clock() + 60):
            self.other.delete(self.key)
            self.faults()
            self.assertEqual(missing(trees), {"v": True})

    @patient_close
    def test_asyncio(self) -> None:
        async def main() -> None:
            kv = fencekv.AsyncClient(self.gate.endpoints, timeout=45)
            errors: asyncio.Queue[fencekv.Error] = asyncio.Queue()
            trees = kv.follow(self.key)
            self.assertFalse(await trees.__anext__())
            async with kv.register(self.key, "v", on_error=errors.put_nowait):
                self.assertIsInstance(await errors.get(), fencekv.LockHeldError)
                self.assertEqual(list(await trees.__anext__()), [self.key])
            self.assertFalse(await trees.__anext__())
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(trees.__anext__(), 0.01)

        before = set(threading.enumerate())
        self.faults(problem("lock_held", 423, ACQUIRE))
        asyncio.run(asyncio.wait_for(main(), PATIENCE))
        wait_for(lambda: set(threading.enumerate()) <= before)
