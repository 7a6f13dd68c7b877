"""If this fails, a service whose handler forks fails each check, and good changes are undone."""

import textwrap

from support import Story

# The start of a worker. Its check requests its own service, whose handler forks.
SERVICE = """
    import http.client, http.server, socketserver, subprocess, threading, time
    fencekv._health.DELAY, fencekv._health.INTERVAL, fencekv._health.TIMEOUT = 0, 1.5, 1
    def wait_for(condition):
        while not condition():
            time.sleep(0.01)
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            subprocess.run(["true"], preexec_fn=int)
            self.send_response_only(200)
            self.end_headers()
    def serve(kind):
        server = kind(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return server.server_address
    def request(address, timeout):
        connection = http.client.HTTPConnection(*address, timeout=timeout)
        connection.request("GET", "/")
        connection.getresponse().close()
    def await_health(health):
        kv.config(key + "/", name="web", health=health, on_change=id, healthy_within=600)
        reports = lambda: [e.json() for e in kv.tree(f"rollouts/{key}/@consumers/").values()]
        wait_for(lambda: [r["state"] for r in reports() if r["name"] == "web"] == ["healthy"])
"""


class Forks(Story):
    def setUp(self) -> None:
        super().setUp()
        self.other.put(self.key + "/n", "1")

    def assert_service_prints(self, code: str, *lines: str) -> None:
        self.assert_prints(self.worker(textwrap.dedent(SERVICE) + textwrap.dedent(code)), *lines)

    def test_forking_server_is_healthy(self) -> None:
        code = """
            address = serve(socketserver.ForkingTCPServer)
            await_health(lambda: request(address, 600))
        """
        self.assert_service_prints(code)

    def test_check_with_a_shorter_timeout_is_healthy(self) -> None:
        code = """
            fencekv._health.TIMEOUT = 600
            socketserver.BaseServer.handle_error = lambda *_: None
            address = serve(http.server.ThreadingHTTPServer)
            await_health(lambda: request(address, 1))
        """
        self.assert_service_prints(code)

    def test_idle_worker_is_not_taken_for_a_master(self) -> None:
        code = """
            served = []
            class Handler(Handler):
                def do_GET(self):
                    served.append(config.current)
                    super().do_GET()
            address = serve(http.server.ThreadingHTTPServer)
            fencekv._health.DELAY = 0.5
            config = kv.config(key + "/", health=lambda: request(address, 600), healthy_within=600)
            reports = lambda: [e.json() for e in kv.tree(f"rollouts/{key}/@consumers/").values()]
            wait_for(lambda: [r["state"] for r in reports()] == ["healthy"])
            print(len(served) > 1, reports()[0].get("onlyForks"))
        """
        self.assert_service_prints(code, "True None")

    def test_other_check_does_not_bring_the_wait_back(self) -> None:
        code = """
            address = serve(http.server.ThreadingHTTPServer)
            kv.config(key + "/", name="other", health=int, on_change=id)
            await_health(lambda: time.sleep(0.1) or request(address, 600))
        """
        self.assert_service_prints(code)

    def test_forks_wait_again_after_a_check_without_one(self) -> None:
        code = """
            import queue
            fencekv._health.INTERVAL, fencekv._health.TIMEOUT = 0.02, 600
            began, steps, ended = queue.Queue(), queue.Queue(), []
            def health():
                began.put(None)
                result = steps.get()()
                ended.append(None)
                return result
            def fork():
                os.waitpid(os.fork() or os._exit(0), 0)
            def is_awaited():
                return all(call.has_delayed_fork for call in fencekv._fork_gate._calls.copy())
            def fork_and_await(result):
                began.get()
                steps.put(lambda: wait_for(is_awaited) or result)
                fork()
                print(len(ended))
            kv.config(key + "/", health=health, on_change=id, healthy_within=600)
            fork_and_await(False)
            for result in True, False, True:  # a fork that waited here would never return
                began.get()
                fork()
                steps.put(lambda result=result: result)
            began.get()
            steps.put(lambda: True)
            fork_and_await(False)
            for quiet_checks in 1, 9, 10:  # the second time, it takes ten in a row
                began.get()
                fork()
                steps.put(lambda: True)
                for _ in range(quiet_checks):
                    began.get()
                    steps.put(lambda: True)
            fork_and_await(True)
        """
        self.assert_service_prints(code, "1", "6", "30")

    def test_gate_recovers_from_coincidences(self) -> None:
        code = """
            gate = fencekv._fork_gate.ForkGate()
            def check_during_fork(failure):
                def find_failure():
                    (call,) = fencekv._fork_gate._calls
                    fork.start()
                    wait_for(lambda: call.has_delayed_fork)
                    return failure
                fork = threading.Thread(target=lambda: os.waitpid(os.fork() or os._exit(0), 0))
                gate.call(find_failure, 600)
                fork.join()
            for failure in "down", "down", "down", "down", "", "down":
                check_during_fork(failure)
                quiet_checks = 0
                while not gate._delays_forks:
                    gate.call(str, 600)
                    quiet_checks += 1
                print(quiet_checks)
        """
        self.assert_service_prints(code, "1", "10", "100", "100", "0", "1")
