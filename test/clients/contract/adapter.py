"""Connects the Python client to the cases, with fake sockets and a fake clock. See doc.go."""

import io
import json
import socket
import ssl
import sys
import threading
import time
from http.client import parse_headers

import fencekv

now = 0.0


def sleep(seconds):
    global now
    now += seconds


def tell(**event):
    print(json.dumps({"atMs": now * 1000, **event}), flush=True)


def ask(**event):
    tell(**event)
    return json.loads(sys.stdin.readline())


class Socket:
    """A connection for one request."""

    def __init__(self, address, timeout):
        self.url = "http://%s:%d" % address
        self.timeout, self.request, self.response = timeout, b"", None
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
        reply = ask(method=method, url=self.url + path, headers=headers, body=body)
        sleep(min(reply["afterMs"] / 1000, self.timeout))
        if reply["afterMs"] / 1000 > self.timeout:
            raise socket.timeout("timed out")
        if reply["fault"] == "cut":
            raise ConnectionResetError()
        length = len(reply["body"]) + (reply["fault"] == "half")
        headers = {**reply["headers"], "Content-Length": length, "Connection": "close"}
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"HTTP/1.1 {reply['status']} -\r\n{lines}\r\n{reply['body']}".encode()

    def setsockopt(self, *_):
        pass

    def close(self):
        pass


def call(kv, order, last):
    own = fencekv.Request(order["requestId"]) if order["requestId"] else None
    calls = {
        "get": lambda: kv.get("k"),
        "put": lambda: kv.put("k", "", request=own),
        "resend": lambda: kv.put("k", "", request=last),
        "txn": lambda: kv.txn("k", [fencekv.Delete("other")]),
        "lock": lambda: kv.lock("k", ttl=3600, wait=order["waitMs"] / 1000),
    }
    calls[order["call"]]()


def main():
    time.monotonic = time.time = lambda: now
    time.sleep, socket.create_connection = sleep, Socket
    threading.Thread.start = lambda _: None  # renewals would advance the clock
    kv = last = None
    while line := sys.stdin.readline():
        order = json.loads(line)
        if order["endpoints"]:
            kv = fencekv.Client(order["endpoints"], auth_token="", login_token_file="")
        sleep(order["idleMs"] / 1000)
        try:
            call(kv, order, last)
            tell(outcome="applied")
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
