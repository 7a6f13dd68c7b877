"""Connects the Python client to the cases, with fake sockets and a fake clock. See doc.go."""

import _thread
import io
import json
import logging
import queue
import random
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from http.client import parse_headers
from types import SimpleNamespace

import fencekv

now = 0.0
RealEvent = threading.Event


class Turn:
    """A thread that waits until its time has come or ready is true. Only one runs at a time."""

    waiting: "list[Turn]" = []

    def __init__(self, seconds: float, ready: Callable[[], object] = bool) -> None:
        self.at, self.ready, self.go = now + seconds, ready, RealEvent()
        Turn.waiting.append(self)

    @staticmethod
    def give() -> None:
        global now
        turn = min(Turn.waiting, key=lambda turn: -1 if turn.ready() else turn.at)
        Turn.waiting.remove(turn)
        now = now if turn.ready() else turn.at
        turn.go.set()


def sleep(seconds: float, ready: Callable[[], object] = bool) -> None:
    turn = Turn(seconds and max(seconds, 1e-6), ready)  # less could get lost in rounding
    Turn.give()
    turn.go.wait()


def start_thread(thread: threading.Thread) -> None:
    def run(turn: Turn) -> None:
        turn.go.wait()
        try:
            thread.run()
        finally:
            ended.append(True)
            Turn.give()

    ended: list[bool] = []
    thread.join = lambda timeout: sleep(timeout, ended.__len__)

    _thread.start_new_thread(run, (Turn(0),))


class Event:
    def __init__(self) -> None:
        self.flag = False

    def set(self) -> None:
        self.flag = True

    def is_set(self) -> bool:
        return self.flag

    def wait(self, timeout: float) -> bool:
        sleep(timeout, self.is_set)
        return self.flag


class Queue(list[object]):
    def put(self, item: object) -> None:
        self.append(item)

    def get(self, timeout: float) -> object:
        sleep(timeout, self.__len__)
        if not self:
            raise queue.Empty
        return self.pop(0)


def tell(**event):
    print(json.dumps({"atMs": now * 1000, **event}), flush=True)


def ask(**event):
    tell(**event)
    return json.loads(sys.stdin.readline())


class Socket:
    """A connection for one request."""

    def __init__(self, family):
        self.request, self.reply, self.response = b"", None, None

    def fileno(self):
        return 0

    def connect(self, address):
        self.url = "http://%s:%d" % address
        fault = ask(connect=self.url)["fault"]
        if fault:
            raise ConnectionRefusedError() if fault == "down" else ssl.SSLCertVerificationError()

    def settimeout(self, timeout):
        self.timeout = timeout

    def send(self, data):
        self.request += data
        return len(data)

    def recv_into(self, buffer):
        self.response = self.response or io.BytesIO(self.respond())
        return self.response.readinto(buffer)

    def respond(self):
        request = io.BytesIO(self.request)
        method, path, _ = request.readline().decode().split()
        headers, body = dict(parse_headers(request)), request.read().decode()
        if not self.reply:
            self.reply = ask(method=method, url=self.url + path, headers=headers, body=body)
            self.due = now + self.reply["afterMs"] / 1000
        reply, left = self.reply, max(self.due - now, 0)
        sleep(min(left, self.timeout))
        if left > self.timeout:
            raise socket.timeout("timed out")
        if reply["fault"] == "cut":
            raise ConnectionResetError()
        length = len(reply["body"]) + (reply["fault"] == "half")
        headers = {**reply["headers"], "Content-Length": length, "Connection": "close"}
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"HTTP/1.1 {reply['status']} -\r\n{lines}\r\n{reply['body']}".encode()

    def setsockopt(self, *_):
        pass

    def shutdown(self, how: int) -> None:
        pass

    def close(self):
        pass


def run_for(block: AbstractContextManager[object], order: dict[str, float]) -> None:
    with block:
        sleep(order["forMs"] / 1000)


def check_health() -> None:
    reply = ask(check=True)
    sleep(reply["afterMs"] / 1000)
    if reply["fault"]:
        raise type(reply["body"], (Exception,), {})  # this client reports only an exception's type


def follow_with_health(kv: fencekv.Client, order: dict[str, float]) -> None:
    within = {"healthy_within": order["withinMs"] / 1000} if order["withinMs"] else {}
    options = {"name": "adapter", "on_error": id, "health": check_health, **within}
    with kv.config("k/", check=lambda document: "bad" not in document, **options) as config:
        if order["stoppingMs"]:
            sleep(order["stoppingMs"] / 1000)
            config.stopping()
        sleep((order["forMs"] - order["stoppingMs"]) / 1000)


def call(kv, order, last):
    own = fencekv.Request(order["requestId"]) if order["requestId"] else None
    calls = {
        "get": lambda: kv.get("k"),
        "stale": lambda: kv.get("k", stale=True),
        "watch": lambda: next(kv.watch("k", after=1)),
        "put": lambda: kv.put("k", "", request=own),
        "resend": lambda: kv.put("k", "", request=last),
        "txn": lambda: kv.txn("k", [fencekv.Delete("other")]),
        "lock": lambda: kv.lock("k", ttl=3600, wait=order["waitMs"] / 1000),
        "hold": lambda: kv.lock("k", ttl=6, grace=order["graceMs"] / 1000).sleep(5.9),
        "follow": lambda: run_for(kv.config("k/", name="adapter", on_error=id), order),
        "health": lambda: follow_with_health(kv, order),
        "register": lambda: run_for(kv.register("k", "", on_error=id), order),
        "keep": lambda: run_for(kv.lock("k"), order),
    }
    calls[order["call"]]()


def begin_case(seed: int) -> None:
    """Make the case independent of those before it, so that its seed repeats it."""
    global now
    now = 0.0
    random.SystemRandom.random = random.Random(seed).random


def main():
    logging.getLogger("fencekv").addHandler(logging.NullHandler())
    time.monotonic = time.time = lambda: now
    time.sleep, socket.socket = sleep, Socket
    threading.Thread.start, queue.SimpleQueue = start_thread, Queue
    fencekv._cancel.threading = SimpleNamespace(
        Event=Event, Lock=threading.Lock, get_ident=threading.get_ident
    )
    kv = last = None
    while line := sys.stdin.readline():
        order = json.loads(line)
        if order["endpoints"]:
            begin_case(order["seed"])
            kv = fencekv.Client(order["endpoints"], auth_token="", login_token_file="")
            Turn.waiting.clear()  # the threads of earlier cases never run again
        for _ in range(order["watches"]):
            threading.Thread(target=next, args=(kv.watch("idle", after=1),)).start()
        sleep(order["idleMs"] / 1000)
        try:
            call(kv, order, last)
            tell(outcome="applied")
        except fencekv.LeaseLostError as error:
            tell(outcome="lost", message=str(error))
        except fencekv.UnknownOutcomeError as error:
            last = error.request
            tell(outcome="unknown", requestId=last.id, message=str(error))
        except fencekv.RefusedError as error:
            applied = isinstance(error, fencekv.StaleOwnerError) and error.applied
            outcome = "applied" if applied else "not_applied"
            tell(outcome=outcome, code=error.code, message=str(error))
        except fencekv.UnavailableError as error:
            tell(outcome="not_applied", message=str(error))


main()
