"""If these fail, a busy program loses its lease, blames a node for its pause, or leaks a lock."""

import subprocess
import sys
import textwrap
from pathlib import Path

from support import PATIENCE, Story, fault, start_cluster, wait_for

FEW_FILES = """
    resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
    leader = remote.do("leader")
    kv = fencekv.AsyncClient([remote.endpoints[leader["node"]], *remote.endpoints])
    blocker = fencekv.Client(remote.endpoints).lock("queue", ttl=3600)

    async def wait():
        async with kv.lock("queue", wait=3600):
            pass

    async def renewed(lease, server):
        since = time.monotonic()
        while lease.deadline < since + 12 or not server.listed:
            await lease.sleep(0.05)

    async def main():
        async with kv.lock("held", ttl=12) as lease, kv.register("web/", "a", ttl=2) as server:
            tasks = [asyncio.create_task(wait()) for _ in range(300)]
            await renewed(lease, server)
            await lease.put("held", "v")
            remote.do("pause", leader)
            with contextlib.suppress(OSError):
                while True:  # the program itself takes the rest
                    os.dup(1)
            await renewed(lease, server)
            assert not any(task.done() for task in tasks)
            os._exit(0)

    asyncio.run(main())
"""

HELD_GIL = """
    kv = fencekv.Client(remote.endpoints, timeout=3)
    began, put = time.monotonic(), support.in_thread(kv.put, key, "v")
    support.wait_for(
        lambda: put.done() or any(r["fault"] and r["status"] for r in remote.do("requests"))
    )
    ctypes.PyDLL(None).sleep(4)
    remote.do("release")
    # A slow machine may use up the timeout outside the pause. The pause alone must not.
    timed_out = isinstance(put.exception(), (fencekv.UnknownOutcomeError, fencekv.UnavailableError))
    if not timed_out or time.monotonic() - began < 4 + 2:
        put.result()
"""

GENERATOR = """
    kv, other = fencekv.AsyncClient(remote.endpoints), fencekv.Client(remote.endpoints)
    fencekv._jobs._CLEANUP_TIMEOUT = support.PATIENCE

    async def items():
        async with contextlib.AsyncExitStack() as stack:
            yield await stack.enter_async_context(kv.lock(key, ttl=3600))

    async def forgotten(entered):
        async with kv.lock(key, ttl=3600):
            entered.set()
            await asyncio.Future()

    async def main():
        global generator
        generator = items()
        %s

    asyncio.run(main())
"""


class Busy(Story):
    def run_program(self, code: str, facts: object) -> None:
        code = (
            "import asyncio, contextlib, ctypes, fencekv, gc, os, resource, support, time\n"
            f"remote, key = support.Remote({facts}), {self.key!r}\n"
        ) + textwrap.dedent(code)
        command, here = [sys.executable, "-B", "-c", code], Path(__file__).parent
        done = subprocess.run(command, cwd=here, capture_output=True, text=True, timeout=PATIENCE)
        self.assertFalse(done.returncode or "Traceback" in done.stderr, done.stderr)

    def test_few_files_and_a_frozen_leader(self) -> None:
        self.run_program(FEW_FILES, start_cluster(nodes=3).facts)

    def test_registrations_take_turns(self) -> None:
        put = "POST /v1/acquire/"
        self.faults(fault("lose-request", put, times=-1))
        servers = [self.kv.register(f"{self.key}/", str(i), ttl=3600) for i in range(30)]
        for server in servers:
            self.addCleanup(server.close)
        wait_for(lambda: len(self.requests(put)) >= 20)
        self.assertLess(len({r["line"] for r in self.requests(put)[:20]}), 10)
        self.faults()
        wait_for(lambda: all(server.listed for server in servers))

    def test_held_gil(self) -> None:
        self.other.put(self.key, "ready")
        self.faults(fault("hold-answer", "PUT"))
        self.run_program(HELD_GIL, self.gate.facts)

    def test_lock_in_a_generator(self) -> None:
        close = "await generator.aclose(); other.lock(key).release()"
        for name, steps in {
            "closed": "await generator.__anext__(); " + close,
            "other-task": "await asyncio.ensure_future(generator.__anext__()); " + close,
            "left-open": "await generator.__anext__()",
            "dropped": "async for _ in items(): break",
            "destroyed-task": "asyncio.create_task(forgotten(e := asyncio.Event())); "
            "await e.wait(); gc.collect(); other.lock(key, wait=30).release()",
        }.items():
            with self.subTest(name):
                self.key = f"{self.id()}-{name}"
                self.faults(fault("lose-request", "POST /v1/release/"))  # so it takes a while
                self.run_program(GENERATOR % steps, self.gate.facts)
                self.other.lock(self.key).release()
