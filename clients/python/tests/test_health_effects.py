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

from fencekv._health_function import HealthFunction
from support import Story, in_thread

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

    def test_child_forgets_the_pools_of_a_check(self) -> None:
        library = """
            class PooledDatabase:
                def __init__(self):
                    self._connections = []
                def _connect(self):
                    return self._connections.pop() if self._connections else Connection()
            class Connection:
                def __del__(self):
                    print("closed", flush=True)
        """
        code = """
    from playhouse.pool import PooledDatabase
    checked, other = PooledDatabase(), PooledDatabase()
    def use(db):
        db._connections.append(db._connect())
    def show():
        print(len(checked._connections), len(other._connections), flush=True)
    use(other)
    config = kv.config(key + "/", health=lambda: use(checked) or health(), on_change=id)
    await_calls(2)
    config.stopping()
    if not os.fork():
        show()
        os._exit(0)
    os.wait()
    show()
    print(logged, flush=True)
    os._exit(0)
"""
        program = self.with_modules({"playhouse/pool.py": library}, code)
        self.assert_prints(program, "0 1", "1 1", "[]")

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

    def test_result_that_shows_a_failure_fails(self) -> None:
        cases: list[tuple[object, str]] = [
            (None, ""),
            (0, ""),
            (SimpleNamespace(status_code=200), ""),
            (SimpleNamespace(status="ok"), ""),
            (subprocess.CompletedProcess([], 0), ""),
            (SimpleNamespace(status_code=503), "status 503"),
            (SimpleNamespace(status=500), "status 500"),
            (subprocess.CompletedProcess([], 2), "exit code 2"),
            (subprocess.CompletedProcess([], -9), "exit code -9"),
            (OSError(), "it returned an exception"),
            (self.kv.close, "it returned a function that it hasn't called"),
            (Future(), "it returned work that it hasn't waited for"),
            (contextmanager(lambda: iter([1]))(), "it returned work that it hasn't waited for"),
        ]
        for result, failure in cases:
            with self.subTest(repr(result)):
                function = HealthFunction(lambda: result)
                self.assertEqual(in_thread(function.call, lambda: False).result(), failure)

    def test_time_that_ends_before_the_first_check_warns(self):
        with self.assertLogs("fencekv") as logs:
            for within in 1, 1.5:
                self.kv.config(self.key + "/", health=lambda: True, healthy_within=within).close()
        warnings = [line for line in logs.output if "healthy_within" in line]
        self.assertEqual(["healthy_within is 1s" in line for line in warnings], [True])
