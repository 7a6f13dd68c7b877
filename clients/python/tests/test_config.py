"""If this fails, a Config breaks in ways that only Python has. TestConfig has the shared cases."""

import asyncio
import os
import queue
import tempfile
import threading
from decimal import Decimal

import fencekv
from support import PATIENCE, Story, fault, problem, wait_for


class Config(Story):
    def setUp(self):
        super().setUp()
        self.layer = self.key + "/"
        self.other.put(self.layer + "n", "1")

    def reports(self):
        return [e.json() for e in self.other.tree(f"rollouts/{self.layer}@consumers/").values()]

    def test_arguments(self):
        for layers in [], ["app"], ["rollouts/", "app/"], [1]:
            self.assertRaises(ValueError, self.kv.config, layers)
        self.assertRaises(ValueError, self.kv.config, "a/", optional="b/")
        self.assertRaises(ValueError, self.kv.config, "a/", retry_check_for=-1)
        self.assertRaises(TypeError, self.kv.config, "a/", check=asyncio.sleep)
        self.assertEqual(self.requests(""), [])
        self.assertRaises(ValueError, self.kv.config, self.layer, check=lambda d: d["n"] > 1)

    def test_report_says_that_check_returned_false(self):
        errors = queue.SimpleQueue()
        with self.kv.config(self.layer, check=lambda d: d["n"] < 2, on_error=errors.put):
            self.other.put(self.layer + "n", "2")
            self.assertIsInstance(errors.get(timeout=PATIENCE), ValueError)
            wait_for(lambda: self.reports()[0]["state"] == "refused")
            self.assertEqual(self.reports()[0]["reason"], "the program's check has returned False")

    def test_on_change_refuses_and_closes(self):
        errors = queue.SimpleQueue()

        def on_change(value):
            if value["n"] == 2:
                raise SystemExit(1)
            if value["n"] == 3:
                config.close()

        config = self.kv.config(self.layer, on_change=on_change, on_error=errors.put)
        self.other.put(self.layer + "n", "2")
        self.assertIsInstance(errors.get(timeout=PATIENCE).__cause__, SystemExit)
        self.assertEqual(config.current, {"n": 1})
        self.other.put(self.layer + "n", "3")
        wait_for(lambda: not self.reports() and "fencekv config" not in str(threading.enumerate()))
        self.assertEqual(config.current, {"n": 3})

    def test_on_change_goes_back_after_any_exception(self):
        calls, errors = [], queue.SimpleQueue()

        def on_change(value):
            calls.append((value["n"], config.current["n"]))
            if value["n"] == 2:
                raise asyncio.CancelledError  # is no Exception

        with self.kv.config(self.layer, on_change=on_change, on_error=errors.put) as config:
            self.other.put(self.layer + "n", "2")
            self.assertIsInstance(errors.get(timeout=PATIENCE).__cause__, asyncio.CancelledError)
            self.assertEqual(calls, [(2, 2), (1, 1)])

    def test_child_of_a_torn_parent_calls_on_change(self):
        code = """
            import queue
            fencekv._config._RESUME_TIMEOUT = 60
            parent, errors = os.getpid(), queue.Queue()
            def on_change(value):
                if os.getpid() == parent:
                    raise ValueError
                print("the child gets", value)
            config = kv.config(key + "/", on_change=on_change, on_error=errors.put)
            for value, failures in ("2", 2), ("1", 1):
                kv.put(key + "/n", value)
                for _ in range(failures):
                    errors.get()
            if not os.fork():
                config.current
                sys.exit()
            os.wait()
        """
        self.assert_prints(self.worker(code), "the child gets {'n': 1}")

    def test_cache_keeps_digits_and_spares_a_pipe(self):
        share, errors = "0.10000000000000000001", []
        self.other.put(self.layer + "n", share)
        with tempfile.TemporaryDirectory() as folder:
            os.mkfifo(folder + "/pipe")
            for name in "/pipe", "/missing/file", "/file":
                self.kv.config(self.layer, cache=folder + name, on_error=errors.append).close()
            self.assertEqual([type(error) for error in errors], [OSError, OSError])
            self.assertEqual(sorted(os.listdir(folder)), ["file", "pipe"])
            self.faults(problem("forbidden", 403, "GET /v1/config", times=-1))
            self.raises(fencekv.AccessError, self.kv.config, self.layer, cache=folder + "/pipe")
            with self.kv.config(self.layer, cache=folder + "/file", parse_float=Decimal) as config:
                self.assertEqual(config.current, {"n": Decimal(share)})

    def test_child_catches_up_at_its_first_read(self):
        code = """
            fencekv._config._RESUME_TIMEOUT = 60
            config = kv.config(key + "/")
            for reads in False, True:
                if not os.fork():
                    if reads:
                        kv.put(key + "/n", "2", now=True)  # or it waits for a canary
                        print(config.current)
                    sys.exit()
                os.wait()
            print(len(kv.tree(f"rollouts/{key}/@consumers/")))
        """
        self.assert_prints(self.worker(code), "{'n': 2}", "1")

    def test_child_of_a_canary_in_an_outage(self):
        code = """
            import threading
            changed = threading.Event()
            config = kv.config(key + "/", on_change=lambda _: changed.set())
            changed.wait()
            if not os.fork():
                print(config.current)
                sys.exit()
            os.wait()
            print(config.current)
        """
        worker = self.worker(code)
        wait_for(lambda: [report["state"] for report in self.reports()] == ["healthy"])
        body = '{"document":{"n":2},"digest":"2","etag":"2","revision":1,"held":[],"canary":true}'
        self.faults(
            fault("answer", "GET /v1/config", status=200, header={"Fencekv-Node": "n1"}, body=body),
            problem("forbidden", 403, "GET /v1/config", times=-1),
        )
        self.gate.do("cut")
        self.assert_prints(worker, "{'n': 1}", "{'n': 2}")

    def test_cancelled_start_leaves_no_report(self):
        checking, proceed = threading.Event(), threading.Event()

        def check(_):
            checking.set()
            proceed.wait(PATIENCE)

        async def main():
            config = fencekv.AsyncClient(self.gate.endpoints).config(self.layer, check=check)
            start = asyncio.ensure_future(config.__aenter__())
            await asyncio.to_thread(checking.wait, PATIENCE)
            start.cancel()
            proceed.set()
            with self.assertRaises(asyncio.CancelledError):
                await start

        asyncio.run(main())
        wait_for(lambda: not self.reports())
