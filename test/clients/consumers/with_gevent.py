"""The program of ../python_gevent_test.go. Its argument names the function to run."""

import logging
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module

import_module("gevent.monkey").patch_all()
time, subprocess, http = map(import_module, ["time", "subprocess", "http.client"])
fencekv = import_module("fencekv")
fencekv._health.DELAY, fencekv._health.INTERVAL, fencekv._health.TIMEOUT = 0, 1.5, 1
import_module("signal").alarm(60)  # a timer of gevent can't end a blocked write

kv = fencekv.Client(timeout=45)
kv.put("app/mode", "good")


def await_state(state: str) -> None:
    while [e.json()["state"] for e in kv.tree("rollouts/app/@consumers/").values()] != [state]:
        time.sleep(0.01)


def forking_handler() -> None:
    def app(_: object, respond: Callable[..., object]) -> list[bytes]:
        respond("200 OK", [])
        return [subprocess.check_output(["echo"])]

    def health() -> None:
        connection = http.HTTPConnection(*server.address)
        connection.request("GET", "/")
        connection.getresponse().read()

    server = import_module("gevent.pywsgi").WSGIServer(("127.0.0.1", 0), app, log=None)
    server.start()
    with kv.config("app/", health=health, on_change=id, healthy_within=600):
        await_state("healthy")


def blocked_log() -> None:
    logging.basicConfig()
    _, sink = os.pipe()
    os.set_blocking(sink, False)
    with suppress(BlockingIOError):
        while True:
            os.write(sink, b"\n" * 4096)
    os.set_blocking(sink, True)
    errors = os.dup(2)
    os.dup2(sink, 2)
    with kv.config("app/", check=lambda document: document["mode"] != "bad"):
        kv.put("app/mode", "bad")
        await_state("refused")
        kv.put("app/mode", "better")
        await_state("healthy")
    os.dup2(errors, 2)


globals()[sys.argv[1]]()
