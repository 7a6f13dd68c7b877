"""If this fails, a health check breaks in ways that only Python has. The contract has the rules."""

import asyncio
import sys
import threading
from collections.abc import Callable
from typing import Any
from unittest import mock

import fencekv
from support import PATIENCE, Story, in_thread, wait_for

# The start of a worker. Only a check that hangs on purpose may time out.
QUICK = """
    import threading, time
    fencekv._health.DELAY, fencekv._health.INTERVAL, fencekv._health.TIMEOUT = 0, 0.02, 600
    def reports():
        return [entry.json() for entry in kv.tree(f"rollouts/{key}/@consumers/").values()]
    def wait_for(condition):
        while not condition():
            time.sleep(0.01)
"""


class Health(Story):
    def setUp(self) -> None:
        super().setUp()
        self.layer = self.key + "/"
        self.other.put(self.layer + "n", "1")
        self.set_times(DELAY=0, INTERVAL=0.02)

    def set_times(self, **times: float) -> None:
        patch = mock.patch.multiple("fencekv._health", **times)
        patch.start()
        self.addCleanup(patch.stop)

    def reports(self) -> list[dict[str, Any]]:
        return [e.json() for e in self.other.tree(f"rollouts/{self.layer}@consumers/").values()]

    def await_state(self, state: str) -> None:
        wait_for(lambda: [report["state"] for report in self.reports()] == [state])

    def test_arguments(self) -> None:
        for start in self.kv.config, self.kv.follow:
            self.assertRaises(TypeError, start, "a/", health=asyncio.sleep)
            self.assertRaises(TypeError, start, "a/", health=False)
            for within in 0, -1, True, "60", float("nan"):
                self.assertRaises(ValueError, start, "a/", health=bool, healthy_within=within)
        self.assertEqual(self.requests(""), [])

    def test_failures(self) -> None:
        cases: dict[str, Callable[[], object]] = {
            "it returned False": lambda: False,
            "ValueError": lambda: int("a secret"),
            "SystemExit": sys.exit,
            "it returned an awaitable, which needs AsyncClient": lambda: asyncio.sleep(0),
            "it returned a generator": lambda: (n for n in [1]),
        }
        checks: list[Callable[[], object]] = [lambda: None]
        with self.assertLogs("fencekv") as logs:
            with self.kv.config(self.layer, health=lambda: checks[-1]()) as config:
                for reason, check in cases.items():
                    self.await_state("healthy")
                    checks.append(check)
                    self.await_state("refused")
                    shown = self.reports()[0]["reason"]
                    self.assertEqual(shown, "fails its health check: " + reason)
                    self.assertEqual(config.current, {"n": 1})
                    checks.pop()
        self.assertIn("a secret", str(logs.output))

    def test_new_cause_changes_only_the_reason(self) -> None:
        errors: list[type[Exception]] = [KeyError]

        def health() -> None:
            raise errors[-1]

        with self.kv.config(self.layer, health=health, healthy_within=0.01):
            wait_for(lambda: "health check: KeyError" in str(self.reports()))
            want = {**self.reports()[0], "reason": "fails its health check: OSError"}
            errors.append(OSError)
            wait_for(lambda: "OSError" in str(self.reports()))
            self.assertEqual(self.reports(), [want])

    def test_follow_stops_in_good_order_while_sick(self) -> None:
        trees = self.kv.follow(self.layer, health=lambda: False, healthy_within=0.01)
        next(trees)
        self.await_state("refused")
        trees.close()
        self.assert_has_stopped()

    def assert_has_stopped(self) -> None:
        self.assertEqual(self.reports(), [])
        history = self.other.changes(f"rollouts/{self.layer}@consumers/", leased=True)
        self.assertIn("the consumer has stopped", repr(history.changes[0]))

    def test_async_check_is_cancelled_in_its_loop(self) -> None:
        self.set_times(TIMEOUT=0.05, INTERVAL=0.1)
        events: list[str] = []

        async def main() -> None:
            async def health() -> None:
                events.append("begins" if asyncio.get_running_loop() is loop else "elsewhere")
                try:
                    await asyncio.sleep(PATIENCE)
                finally:
                    await asyncio.sleep(0.3)  # a cleanup that outlasts the interval
                    events.append("ends")

            loop = asyncio.get_running_loop()
            async with fencekv.AsyncClient(self.gate.endpoints).config(self.layer, health=health):
                await asyncio.to_thread(wait_for, lambda: len(events) >= 3)

        asyncio.run(main())
        self.assertEqual(events[:3], ["begins", "ends", "begins"])

    def test_async_follow_awaits_the_result(self) -> None:
        results = [True]

        async def main() -> None:
            kv = fencekv.AsyncClient(self.gate.endpoints)
            trees = kv.follow(self.layer, health=lambda: asyncio.sleep(0, results[-1]))
            await trees.__anext__()
            await asyncio.to_thread(self.await_state, "healthy")
            results.append(False)
            await asyncio.to_thread(self.await_state, "refused")
            await trees.aclose()

        asyncio.run(main())
        self.assert_has_stopped()

    def test_checks_begin_after_the_first_value(self) -> None:
        proceed, checked = threading.Event(), threading.Event()
        options = {"check": lambda _: proceed.wait(PATIENCE), "health": checked.set}
        start = in_thread(self.kv.config, self.layer, **options)
        self.await_state("trying")
        self.assertFalse(checked.wait(0.1))
        proceed.set()
        with start.result():
            self.await_state("healthy")
        wait_for(lambda: "fencekv health" not in str(threading.enumerate()))

    def test_hanging_check_does_not_block_the_exit(self) -> None:
        code = """
    began = threading.Event()
    kv.config(key + "/", health=lambda: began.set() or time.sleep(600))
    began.wait()
"""
        self.assert_prints(self.worker(QUICK + code))
        self.assert_has_stopped()

    def test_sigterm_ends_the_checks(self) -> None:
        code = """
    draining = []
    config = kv.config(key + "/", health=lambda: not draining)
    signal.signal(signal.SIGTERM, lambda *_: draining.append(True))
    wait_for(lambda: config.current and [r["state"] for r in reports()] == ["healthy"])
    signal.raise_signal(signal.SIGTERM)
    wait_for(lambda: "fencekv health" not in str(threading.enumerate()))
    print(draining, reports()[0]["state"])
"""
        self.assert_prints(self.worker(QUICK + code), "[True] healthy")

    def test_only_the_child_of_a_fork_is_checked(self) -> None:
        code = """
    parent, config = os.getpid(), None
    def health():
        return bool(config and config.current) and os.getpid() != parent
    def state_of(name):
        return [report["state"] for report in reports() if report["name"] == name]
    config = kv.config(key + "/", name="web", health=health, healthy_within=0.01)
    wait_for(lambda: state_of("web") == ["refused"])
    if not os.fork():
        config.current
        wait_for(lambda: state_of(f"web:{os.getpid()}") == ["healthy"])
        parent = os.getpid()
        wait_for(lambda: state_of(f"web:{os.getpid()}") == ["refused"])
        sys.exit()
    print(os.wait()[1])
    wait_for(lambda: state_of("web") == ["healthy"])
    assert all(report.get("onlyForks") for report in reports() if report["name"] == "web")
    config.current  # from now on the parent uses the values itself
    wait_for(lambda: state_of("web") == ["refused"])
"""
        self.assert_prints(self.worker(QUICK + code), "0")
