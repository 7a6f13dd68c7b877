"""The program of ../fork_test.go. It forks like gunicorn with gevent and --preload.

It imports the client before it patches, which is the harder order.
"""

import os
import queue
import re
import sys
import threading
import time
from collections.abc import Callable
from importlib import import_module

import fencekv

waitpid = os.waitpid  # gevent's would let the parent's greenlets run
import_module("gevent.monkey").patch_all()
import_module("gevent").Timeout(120).start()
fencekv._config._RESUME_TIMEOUT = 60

kv = fencekv.Client(timeout=45)
requests: list[str] = []  # since the last fork


def note_request(event: str, arguments: tuple[object, ...]) -> None:
    if event == "http.client.send" and " HTTP/1.1" in str(arguments[1]):
        requests.append(str(arguments[1]))


def find(pattern: str) -> list[str]:
    return [found for request in requests for found in re.findall(pattern, request)]


def wait_for(condition: Callable[[], object]) -> None:
    while not condition():
        time.sleep(0.01)


def in_thread(function: Callable[[], object]) -> None:
    threading.Thread(target=function, daemon=True).start()


def fork(child: Callable[[], None]) -> None:
    """Run child to its end. Meanwhile the parent reads no response, so the child could take it."""
    pid = os.fork()
    requests.clear()
    if not pid:
        child()
        sys.exit()
    assert waitpid(pid, 0)[1] == 0, "the child has failed"


def reports() -> list[str]:
    return [entry.json()["state"] for entry in kv.tree("rollouts/app/@consumers/").values()]


def threads_of_the_client() -> None:
    changes: queue.Queue[str] = queue.Queue()
    config = kv.config("app/", on_change=lambda value: changes.put(value["mode"]))
    registration = kv.register("servers/", "web", ttl=600)
    wait_for(lambda: registration.listed and reports() == ["healthy"] and find("config.*wait="))
    lease = kv.lock("job", ttl=600)
    lease._term = lease._term[0], 401  # its renewal is due in a second

    def child() -> None:
        kv.put("app/mode", "new", now=True)  # the parent stands still, so it can't be a canary
        time.sleep(2)  # timers run in their order, so each loop gets a turn on any machine
        assert changes.empty(), "on_change has run before the first read"
        assert set(find(r"/v1/\w+")) <= {"/v1/status", "/v1/kv"}, find(r"/v1/\w+")
        assert config.current == {"mode": "new"}
        assert changes.get() == "new"
        kv.put("app/mode", "newer", now=True)
        assert changes.get() == "newer"

    fork(child)
    wait_for(lambda: changes.get() == "newer")
    wait_for(lambda: reports() == ["healthy"])
    kv.get(registration.key)
    lease.put("job", "still held")
    config.close()
    wait_for(lambda: not reports())


def threads_of_the_program() -> None:
    modes: queue.Queue[str] = queue.Queue()
    consumer: list[str] = []
    request_id = r"acquire/job.*Request-Id: ([\w-]+)"

    def follow() -> None:
        for tree in kv.follow("app/"):
            modes.put(tree["app/mode"].text)

    def consume() -> None:
        for _ in kv.follow("app/", report=len):
            consumer.append("running")
        consumer.append("ended")
        time.sleep(600)  # threading fails at the end of an inherited thread

    def child() -> None:
        kv.put("app/mode", "last")
        wait_for(lambda: modes.get() == "last")
        wait_for(lambda: len(consumer) > 1)
        assert consumer == ["running", "ended"], consumer
        wait_for(lambda: find(request_id))
        assert parents_id not in find(request_id), "the child would share the lock"

    in_thread(follow)
    in_thread(consume)
    in_thread(lambda: kv.lock("job", wait=600))
    wait_for(lambda: consumer and len(find("/v1/watch")) >= 2 and find(request_id))
    parents_id = find(request_id)[0]
    fork(child)
    wait_for(lambda: modes.get() == "last")


sys.addaudithook(note_request)
kv.put("app/mode", "old")
threads_of_the_client()
threads_of_the_program()
