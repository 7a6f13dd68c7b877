"""If this fails, a health check harms the process that it runs in, or hides that it can't work."""

import os
import subprocess
import tempfile
import textwrap
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

from support import Story, wait_for

# The start of a worker. Its log goes into a list.
QUICK = """
    import logging, threading, time
    fencekv._health.DELAY, fencekv._health.INTERVAL, fencekv._health.TIMEOUT = 0, 0.02, 600
    logged, calls = [], []
    logging.getLogger("fencekv").addFilter(lambda record: logged.append(record.getMessage()))
    def wait_for(condition):
        while not condition():
            time.sleep(0.01)
    def await_calls(count):
        goal = len(calls) + count
        wait_for(lambda: len(calls) >= goal)
    def health():
        calls.append(True)
    def fork():
        os.waitpid(os.fork() or os._exit(0), 0)
"""


class Effects(Story):
    def setUp(self):
        super().setUp()
        self.other.put(self.key + "/n", "1")

    def with_modules(self, modules, code):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        for name, source in modules.items():
            file = Path(folder.name, name)
            file.parent.mkdir(exist_ok=True)
            file.write_text("from __main__ import *\n" + textwrap.dedent(source))
        return self.worker(f"{QUICK}    sys.path.append({folder.name!r})\n{code}")

    def test_first_check_waits_for_the_outermost_import(self):
        modules = {
            "shop/__init__.py": 'kv.config(key + "/", health=health, healthy_within=600)',
            "shop/wsgi.py": "time.sleep(0.5); print(calls)",
        }
        code = """
    import shop.wsgi
    await_calls(1)
"""
        self.assert_prints(self.with_modules(modules, code), "[]")

    def test_import_that_never_ends_is_checked_in_time(self):
        server = """
            kv.config(key + "/", health=health, healthy_within=1)
            await_calls(1)
        """
        self.assert_prints(self.with_modules({"server.py": server}, "    import server"))

    def test_worker_does_not_wait_for_the_import_that_has_forked_it(self):
        server = """
            config = kv.config(key + "/", health=health, healthy_within=600)
            if not os.fork():
                config.current
                await_calls(1)
                os._exit(0)
            print(os.wait()[1])
        """
        self.assert_prints(self.with_modules({"server.py": server}, "    import server"), "0")

    def test_import_that_has_ended_delays_no_check(self) -> None:
        optional = """
            try:
                import a_missing_module
            except ImportError as error:
                missing = error  # since Python 3.15, its traceback keeps this module's lock
            lock = sys.modules["_frozen_importlib"]._get_module_lock(__name__)  # for older ones
        """
        code = """
    import optional
    kv.config(key + "/", health=health, healthy_within=600)
    await_calls(1)
"""
        self.assert_prints(self.with_modules({"optional.py": optional}, code))

    def test_forks_after_a_check_warn_once(self):
        code = """
    fork()
    kv.config(key + "/", health=health, on_change=id)
    await_calls(3)
    print(logged)
    for _ in range(2):
        fork()
        await_calls(3)
    print(["register_at_fork" in line for line in logged])
"""
        self.assert_prints(self.worker(QUICK + code), "[]", "[True]")

    def test_fork_waits_for_a_running_check(self):
        code = """
    held = threading.Lock()
    def holding():
        with held:
            health()
            time.sleep(0.3)
    os.register_at_fork(before=lambda: print(held.locked(), flush=True))
    kv.config(key + "/", health=holding)
    await_calls(1)
    fork()
"""
        self.assert_prints(self.worker(QUICK + code), "False")

    def test_hanging_check_does_not_block_a_fork(self):
        code = """
    fencekv._health.TIMEOUT = 0.2
    kv.config(key + "/", health=lambda: health() or time.sleep(600))
    wait_for(lambda: calls)
    fork()
"""
        self.assert_prints(self.worker(QUICK + code))

    def test_check_that_forks_keeps_running(self):
        code = """
    kv.config(key + "/", health=lambda: fork() or health())
    await_calls(5)
    print(logged)
"""
        self.assert_prints(self.worker(QUICK + code), "[]")

    def test_check_has_no_context_of_a_request(self):
        code = """
    import contextvars
    user = contextvars.ContextVar("user", default="nobody")
    user.set("alice")
    kv.config(key + "/", health=lambda: calls.append(user.get()))
    await_calls(1)
    print(calls[0])
"""
        with mock.patch.dict(os.environ, PYTHON_THREAD_INHERIT_CONTEXT="1"):  # since Python 3.14
            self.assert_prints(self.worker(QUICK + code), "nobody")

    def test_sigterm_still_interrupts_no_system_call(self):
        code = """
    import ctypes
    signal.signal(signal.SIGTERM, lambda *_: print("handled"))
    signal.siginterrupt(signal.SIGTERM, False)  # as gunicorn's workers do
    kv.config(key + "/", health=health)
    source, sink = os.pipe()
    def signal_the_read():
        time.sleep(0.2)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGTERM)
        time.sleep(0.2)
        os.write(sink, b"x")
    read = ctypes.CDLL(None).read
    threading.Thread(target=signal_the_read).start()
    count = read(source, ctypes.create_string_buffer(1), 1)
    time.sleep(0.01)
    print(count, fencekv._exit.Sigterm.received)
"""
        self.assert_prints(self.worker(QUICK + code), "handled", "1 True")

    def test_result_that_cannot_fail_warns_once(self):
        cases = [
            ("status_code is 503", SimpleNamespace(status_code=503)),
            ("status is 500", SimpleNamespace(status=500)),
            ("returncode is 2", subprocess.CompletedProcess([], 2)),
            ("an exception", OSError()),
            ("hasn't called", self.kv.close),
            ("hasn't waited", Future()),
            ("hasn't waited", contextmanager(lambda: iter([1]))()),
        ]
        for doubt, result in cases:
            results = [None, 0, SimpleNamespace(status_code=200), result, result, None, None]
            with (
                self.subTest(doubt),
                mock.patch.multiple("fencekv._health", DELAY=0, INTERVAL=0.01),
            ):
                with self.assertLogs("fencekv") as logs:
                    with self.kv.config(self.key + "/", health=lambda: results and results.pop(0)):
                        wait_for(lambda: not results)
                about_check = [line for line in logs.output if "health check" in line]
                self.assertEqual([doubt in line for line in about_check], [True])

    def test_time_that_ends_before_the_first_check_warns(self):
        with self.assertLogs("fencekv") as logs:
            for within in 1, 1.5:
                self.kv.config(self.key + "/", health=lambda: True, healthy_within=within).close()
        warnings = [line for line in logs.output if "healthy_within" in line]
        self.assertEqual(["healthy_within is 1s" in line for line in warnings], [True])
