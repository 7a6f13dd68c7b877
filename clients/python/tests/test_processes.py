"""If this fails, the end of a pool's worker undoes a good rollout, or rollouts miss a server."""

import base64
import json
import os
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

from support import Story

# The module service. Each process that imports it starts a config.
SERVICE = """
import asyncio, multiprocessing, os, queue, sys, time
from concurrent.futures import ProcessPoolExecutor
import fencekv

kv, layer = fencekv.Client(timeout=45), os.environ["LAYER"]
changes = queue.Queue()
config = kv.config(layer, on_change=changes.put)
context = multiprocessing.get_context(os.environ["METHOD"])

def count_consumers():  # also those that have ended
    changes = kv.changes(f"rollouts/{layer}@consumers/", leased=True).changes
    return len({key for change in changes for key in change.keys})

def own_reports():
    reports = [e.json() for e in kv.tree(f"rollouts/{layer}@consumers/").values()]
    return [r["state"] for r in reports if r["name"].endswith(f":{os.getpid()}")]

def await_health():
    while own_reports() != ["healthy"]:
        time.sleep(0.01)

def run(target):
    child = context.Process(target=target)
    child.start()
    child.join()
    assert child.exitcode == 0

CODE

if __name__ == "__main__":
    await_health()
    main()
"""

POOLS = """
    def work():
        kv.config(layer)  # as in a module that the task imports

    def read():
        print(config.current, flush=True)
        await_health()

    def main():
        if sys.argv[1:]:
            context.set_forkserver_preload(sys.argv[1:])
        with context.Pool(1) as pool:
            pool.apply(work)
            pool.close()
            pool.join()
        with ProcessPoolExecutor(1, context) as executor:
            executor.submit(work).result()
        print(count_consumers(), flush=True)
        run(read)
        print(count_consumers())
"""


class Processes(Story):
    def setUp(self) -> None:
        super().setUp()
        self.other.put(self.key + "/n", "1")

    def assert_service_prints(self, method: str, arguments: str, code: str, *lines: str) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        Path(folder, "service.py").write_text(SERVICE.replace("CODE", textwrap.dedent(code)))
        settings = {"FENCEKV_ADDR": ",".join(self.gate.endpoints), "LAYER": self.key + "/"}
        process = subprocess.Popen(
            [sys.executable, "-B", "-Wignore::DeprecationWarning", *arguments.split()],
            cwd=folder,
            env={**os.environ, **settings, "METHOD": method},
            stdout=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(process.kill)
        self.assert_prints(process, *lines)

    def assert_only_the_reader_reports(self, method: str, arguments: str) -> None:
        self.assert_service_prints(method, arguments, POOLS, "1", "{'n': 1}", "2")

    def test_fork(self) -> None:
        self.assert_only_the_reader_reports("fork", "-m service")

    def test_spawn(self) -> None:
        self.assert_only_the_reader_reports("spawn", "-m service")

    def test_fork_server(self) -> None:
        self.assert_only_the_reader_reports("forkserver", "-m service")

    def test_fork_server_that_preloads_the_script(self) -> None:
        self.assert_only_the_reader_reports("forkserver", "service.py")

    def test_fork_server_that_preloads_a_module(self) -> None:
        code = """
            def main():
                context.set_forkserver_preload(["service"])
                run(int)
                print(count_consumers())
        """
        self.assert_service_prints("forkserver", "-m service", code, "1")

    def test_child_with_only_a_listener_gets_changes(self) -> None:
        code = """
            def listen():
                kv.put(layer + "n", "2")
                print(changes.get(), own_reports())

            def main():
                run(listen)
        """
        self.assert_service_prints("spawn", "-m service", code, "{'n': 2} []")

    def test_child_that_enters_a_block_is_a_consumer(self) -> None:
        code = """
            async def lifespan():
                async with fencekv.AsyncClient().config(layer, health=int):
                    await asyncio.to_thread(await_health)

            def serve():
                asyncio.run(lifespan())
                with kv.config(layer):
                    await_health()

            def main():
                run(serve)
                print(count_consumers())
        """
        self.assert_service_prints("spawn", "-m service", code, "3")

    def test_child_that_cannot_start_says_why(self) -> None:
        code = """
            def start():
                try:
                    kv.config(layer, check=lambda _: False)
                except ValueError:
                    print("refused")

            def main():
                run(start)
        """
        self.assert_service_prints("spawn", "-m service", code, "refused")
        puts = [json.loads(r["body"]) for r in self.requests("POST /v1/acquire/rollouts/")]
        reports = [json.loads(base64.b64decode(put["valueBase64"])) for put in puts]
        self.assertIn("the program's check has returned False", [r.get("reason") for r in reports])
