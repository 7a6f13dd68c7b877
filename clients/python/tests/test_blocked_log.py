"""If this fails, a blocked log stops renewals and reports, or a working log misses lines."""

import textwrap
from pathlib import Path

import fencekv
from support import Story, problem

# The start of a worker. block makes its standard error a full pipe, and returns the other end.
START = """
    import logging, threading, time
    fencekv._health.DELAY, fencekv._health.INTERVAL, fencekv._health.TIMEOUT = 0, 0.02, 600
    fencekv._relay.WAIT = fencekv._relay._STALL = 0.05
    fencekv._register.Registration._refusal_pauses = 0.1, 0.1
    def block():
        source, sink = os.pipe()
        os.set_blocking(sink, False)
        try:
            while True:
                os.write(sink, b"\\n" * 4096)
        except BlockingIOError:
            os.set_blocking(sink, True)
        os.dup2(sink, 2)
        return source
    def wait_for(condition):
        while not condition():
            time.sleep(0.01)
    def warn(*args):  # in a thread of the client
        thread = fencekv._fork.thread(lambda: fencekv._log.warning(*args))
        thread.start()
        thread.join()
    def await_report(**fields):
        reports = lambda: [e.json() for e in kv.tree(f"rollouts/{key}/@consumers/").values()]
        wait_for(lambda: any(fields.items() <= report.items() for report in reports()))
"""

# Gives the log a SysLogHandler whose server reads nothing.
FULL_SYSLOG = """
    import logging.handlers, socket
    syslog = logging.handlers.SysLogHandler()
    syslog.socket.close()
    syslog.socket, server = socket.socketpair(type=socket.SOCK_DGRAM)
    syslog.unixsocket = True
    try:
        while True:
            syslog.socket.send(b"line", socket.MSG_DONTWAIT)
    except BlockingIOError:
        logging.getLogger().addHandler(syslog)
"""

# Each step makes the client log, or call on_error, before the work that the worker waits for.
WORK = """
    sick = []
    def health():
        if sick:
            raise KeyError
    def check(document):
        return document["n"] > 0
    with kv.config(key + "/", check=check, health=health, on_error=on_error):
        kv.put(key + "/n", "0")
        await_report(state="refused")
        kv.put(key + "/n", "2")
        await_report(state="healthy")
        sick.append(True)
        await_report(reason="fails its health check: KeyError")

    trees = kv.follow(key + "/", report=lambda tree: 1 / tree[key + "/n"].json())
    threading.Thread(target=list, args=[trees], daemon=True).start()
    kv.put(key + "/n", "0")
    await_report(state="refused")
    trees.close()

    with kv.lock(key + "-server"):
        registration = kv.register(key + "-server", "v", on_error=on_error)
        wait_for(lambda: registration._reported)
    wait_for(lambda: registration.listed)
    print("worked", flush=True)
"""


class BlockedLog(Story):
    def setUp(self) -> None:
        super().setUp()
        self.other.put(self.key + "/n", "1")

    def assert_parts_print(self, parts: list[str], *lines: str) -> None:
        code = "\n".join(map(textwrap.dedent, [START, *parts]))
        self.assert_prints(self.worker(code), *lines)

    def test_without_a_handler(self) -> None:
        self.assert_parts_print(["block(); on_error = None", WORK], "worked")

    def test_with_a_handler(self) -> None:
        self.assert_parts_print(["logging.basicConfig(); block(); on_error = None", WORK], "worked")

    def test_with_a_handler_that_the_program_has_locked(self) -> None:
        setup = """
            handler, on_error = logging.Handler(), None
            logging.getLogger().addHandler(handler)
            handler.acquire()
        """
        self.assert_parts_print([setup, WORK, "os._exit(0)"], "worked")

    def test_exit_with_a_blocked_socket(self) -> None:
        for on_error in "None", "logging.warning":
            with self.subTest(on_error):
                code = f"""
                    config = kv.config(key + "/", check=lambda d: d["n"] > 0, on_error={on_error})
                    kv.put(key + "/n", "0")
                    wait_for(lambda: str(syslog.lock).startswith("<locked"))
                    kv.put(key + "/n", "1")
                    print("worked")
                """
                self.assert_parts_print([FULL_SYSLOG, code], "worked")

    def test_on_change_waits_for_a_slow_on_error(self) -> None:
        code = """
            fencekv._relay._STALL = 600
            def on_error(error):
                kv.put(key + "/n", "2")
                wait_for(lambda: checked[-1] == 2)
                time.sleep(0.2)
                calls.append("on_error")
            def check(document):
                checked.append(document["n"])
                return document["n"] > 0
            calls, checked = [], []
            kv.config(key + "/", check=check, on_change=calls.append, on_error=on_error)
            kv.put(key + "/n", "0")
            wait_for(lambda: calls)
            print(calls[0])
        """
        self.assert_parts_print([code], "on_error")

    def test_with_an_on_error_that_logs(self) -> None:
        parts = ["block(); on_error = logging.warning", WORK, "os._exit(0)"]
        self.assert_parts_print(parts, "worked")

    def test_with_an_event_loop_that_waits_for_the_log(self) -> None:
        self.faults(problem("forbidden", 403, "POST /v1/acquire/rollouts", times=3))
        code = """
            import asyncio
            fencekv._report_key.ReportKey._refusal_pauses = 0.1, 0.1
            def observe():
                await_report(state="healthy")
                print("reported", flush=True)
                os._exit(0)
            async def main():
                akv = fencekv.AsyncClient(ENDPOINTS)
                async with akv.config(key + "/", on_error=logging.warning):
                    await asyncio.sleep(600)
            block()
            threading.Thread(target=observe).start()
            asyncio.run(main())
        """
        self.assert_parts_print([f"ENDPOINTS = {self.gate.endpoints}", code], "reported")

    def test_reader_that_returns_gets_the_queue_and_the_count_of_the_rest(self) -> None:
        code = """
            fencekv._relay.LIMIT = 3
            log = os.fdopen(block())
            warn("first")
            wait_for(lambda: not fencekv._log._own_relay()._queue)
            for n in range(5):
                warn("line %d", n)
            lines = filter(None, map(str.strip, log))
            for _ in range(5):
                print(next(lines))
        """
        dropped = "the log was blocked, and has missed 2 messages"
        self.assert_parts_print([code], "first", "line 0", "line 1", "line 2", dropped)

    def test_slow_log_misses_nothing_at_the_exit(self) -> None:
        code = """
            import multiprocessing
            fencekv._relay._STALL = 600
            class Slow(logging.Handler):
                def emit(self, record):
                    time.sleep(0.2)
                    print(record.getMessage(), flush=True)
            logging.getLogger().addHandler(Slow())
            def log(name):
                for n in range(2):
                    warn("%s %d", name, n)
            child = multiprocessing.get_context("fork").Process(target=log, args=["child"])
            child.start()
            child.join()
            log("parent")
        """
        self.assert_parts_print([code], "child 0", "child 1", "parent 0", "parent 1")

    def test_working_log_gets_the_record_of_the_caller_at_once(self) -> None:
        code = """
            import contextvars
            fencekv._relay.WAIT, fencekv._health.DELAY = 600, 1
            user = contextvars.ContextVar("user")
            user.set("alice")
            form = "%(name)s %(levelname)s %(module)s %(funcName)s %(threadName)s %(user)s"
            logging.basicConfig(stream=sys.stdout, format=form)
            logging.root.handlers[0].addFilter(lambda r: setattr(r, "user", user.get()) or True)
            kv.config(key + "/", health=int, healthy_within=1)
            os._exit(0)
        """
        self.assert_parts_print([code], "fencekv WARNING _health_check __init__ MainThread alice")

    def test_filter_finds_the_thread_local_of_the_programs_call(self) -> None:
        code = """
            fencekv._health.DELAY = 1
            request = threading.local()
            request.user = "alice"
            logging.basicConfig(stream=sys.stdout, format="%(module)s %(user)s")
            logging.root.handlers[0].addFilter(lambda r: setattr(r, "user", request.user) or True)
            kv.config(key + "/", health=int, healthy_within=1).close()
            def use(tree):
                if tree[key + "/n"].json() == 1:
                    kv.put(key + "/n", "2")
                    raise KeyError
            trees = kv.follow(key + "/", report=use)
            next(trees)
            trees.close()
        """
        self.assert_parts_print([code], "_health_check alice", "_consumer alice")

    def test_no_other_module_has_a_logger(self) -> None:
        files = Path(fencekv.__file__).parent.glob("*.py")
        with_logger = [file.name for file in files if "import logging" in file.read_text()]
        self.assertEqual(with_logger, ["_log.py"])
