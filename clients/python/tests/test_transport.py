"""If these fail, the client misreads a response, damages a request, or hides it from tracers."""

import copy
import http.client
import io
import random
import socket
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

from fencekv import _clock
from fencekv._cancel import Cancelled, Scope
from fencekv._files import Lane
from fencekv._response import Headers, Response
from fencekv._transport import Connection, Endpoint

SEEDS = 3000
PATIENCE = 60
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
STATUSES = [
    b"HTTP/1.1 204 No Content", b"HTTP/1.1 304 Not Modified", b"HTTP/1.1 409  Conflict ",
    b"HTTP/1.1 503 ", b"HTTP/1.1 200", b"HTTP/1.0 200 OK", b"HTTP/2 200 OK", b"HTTP/1.1 103 Hints",
    b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK",
]
FIELDS = [b'Etag: "7"', b"ETAG: 8 ", b"Via: a: b", b"From: x", b"Content-Type: application/json"]
ODD_FIELDS = [
    b"Connection: Close", b"connection: keep-alive, close", b"Connection: keep-alive",
    b"Transfer-Encoding: chunked", b"transfer-encoding: gzip", b"content-length: 3",
    b"Content-Length: -1", b"Content-Length: +2", b"Content-Length: 1, 1", b"Content-Length: \xb2",
    b" folded", b"Via:", b"Via:  x", b"Via:\tx", b"Via : x", b"From x", b": x", b"Via: \xe4\x85x",
    b"Content-Type: multipart/mixed; boundary=x", b"Content-Type: message/rfc822",
    b"Via: " + b"x" * 70_000, b"\r\n".join([b"Via: x"] * 100),
]


def random_response(rng: random.Random) -> bytes:
    body = rng.choice([b"", b"2\r\nok\r\n0\r\n\r\n", OK, rng.randbytes(rng.randrange(20_000))])
    fields = rng.choices(FIELDS, k=rng.randrange(5)) + rng.choices(ODD_FIELDS, k=rng.randrange(2))
    if rng.random() < 0.9:
        fields.append(b"Content-Length: %d" % len(body))
    rng.shuffle(fields)
    status = rng.choice(STATUSES) if rng.random() < 0.3 else b"HTTP/1.1 200 OK"
    head = bytearray(b"\r\n".join([status, *fields, b"", b""]))
    if rng.random() < 0.3:
        at = rng.randrange(len(head))
        head[at : at + rng.randrange(2)] = rng.choice([b"", b"\r", b"\n", b" ", rng.randbytes(1)])
    whole = bytes(head) + body + rng.choice([b"", OK])
    return whole[: rng.randrange(len(whole))] if rng.random() < 0.1 else whole


class Packets(io.RawIOBase):
    """A socket whose data arrives in parts of one size."""

    def __init__(self, data: bytes, size: int) -> None:
        self._data = io.BytesIO(data)
        self._size = size

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._data.readinto(buffer[: self._size])


def observe(response: http.client.HTTPResponse) -> dict[str, object]:
    seen: dict[str, object] = {}
    try:
        response.begin()
        seen.update(vars(response), fp=None, headers=response.getheaders(), msg=response.msg.keys())
        for name in "ETag", "via", "Content-Type", "Absent":
            headers = response.headers
            seen[name] = name in headers, headers[name], headers.get(name, 0), headers.get_all(name)
        seen["body"] = response.read(64 << 10), response.length, response.isclosed()
    except (http.client.HTTPException, ValueError) as error:
        seen["error"] = repr(error)
    return seen


class Responses(unittest.TestCase):
    def test_same_as_http_client(self) -> None:
        simple = 0
        for seed in range(SEEDS):
            rng = random.Random(seed)
            data = random_response(rng)
            size = rng.randrange(10, 200) if rng.random() < 0.2 else len(data)
            ours = Response(Packets(data, size))
            want = observe(http.client.HTTPResponse(Packets(data, size)))
            self.assertEqual(observe(ours), want, f"seed {seed}: {data[:300]!r}")
            simple += isinstance(ours.headers, Headers)
        self.assertGreater(min(simple, SEEDS - simple), SEEDS / 5, "one parser is hardly tested")

    def test_headers_can_be_copied(self) -> None:
        """Tools that record responses do that, before or after they list the headers."""
        headers = Headers("\r\nVia: a: b\r\nEtag: 7\r\n")
        for _ in range(2):
            self.assertEqual(copy.deepcopy(headers).items(), [("Via", "a: b"), ("Etag", "7")])
            self.assertFalse(hasattr(headers, "absent"))
            self.assertEqual(len(headers), 2)


class Requests(unittest.TestCase):
    def setUp(self) -> None:
        near, self.far = socket.socketpair()
        self.far.settimeout(PATIENCE)
        self.addCleanup(self.far.close)
        self.connection = Connection(Endpoint.parse("localhost", "http"), Lane.CALL, near, None, 0)
        self.addCleanup(self.connection.close)
        self.connection.set_deadline(_clock.now() + PATIENCE)
        self.assertTrue(self.connection.is_reusable(None))

    def test_tracers_see_the_call(self) -> None:
        def trace(name: str) -> Any:
            real = getattr(http.client.HTTPConnection, name)
            return mock.patch(f"http.client.HTTPConnection.{name}", autospec=True, side_effect=real)

        self.far.sendall(OK)
        with trace("request") as request, trace("getresponse") as getresponse:
            response = self.connection.send("GET", "/", {}, None)
        request.assert_called_once()
        getresponse.assert_called_once()
        self.assertIsInstance(response.headers, Headers)
        self.assertEqual(response.read(), b"ok")

    def test_wrapper_that_sends_in_getresponse(self) -> None:
        """VCR.py does that, because it first looks for the whole request in its cassette."""
        real = http.client.HTTPConnection
        real_request, real_getresponse = real.request, real.getresponse

        def getresponse(connection: http.client.HTTPConnection) -> http.client.HTTPResponse:
            real_request(connection, *request.call_args.args)
            return real_getresponse(connection)

        self.far.sendall(OK)
        with mock.patch.object(real, "request") as request:
            with mock.patch.object(real, "getresponse", getresponse):
                self.assertEqual(self.connection.send("PUT", "/", {}, b"value").read(), b"ok")
        self.connection.close()
        self.assertRegex(self.far.recv(1000), rb"(?s)^PUT / .*\r\n\r\nvalue$")

    def test_http_client_never_dials(self) -> None:
        """It would send the secret without TLS. VCR.py hides that a connection has ended."""
        self.far.sendall(OK.replace(b"OK", b"OK\r\nConnection: close"))
        self.connection.send("GET", "/", {}, None).read()
        with mock.patch("http.client.HTTPConnection.connect", side_effect=AssertionError("dialed")):
            self.assertRaises(http.client.NotConnected, self.connection.send, "GET", "/", {}, None)

    def test_socket_of_a_mock_library_is_interrupted(self) -> None:
        """HTTPretty and Mocket replace the class with one that only forwards some attributes."""

        class Replacement:
            def __getattr__(_, name: str) -> Any:
                return getattr(near, name)

        near, far = socket.socketpair()
        with near, far, mock.patch("socket.socket", Replacement):
            endpoint = self.connection.endpoint
            connection = Connection(endpoint, Lane.WAIT, socket.socket(), None, 0)
            connection.interrupt()
            far.settimeout(PATIENCE)
            self.assertEqual(far.recv(1), b"")

    def test_bytes_after_a_response_end_the_connection(self) -> None:
        for data, is_reusable in (OK, True), (OK, True), (OK + OK, False):
            self.far.sendall(data)
            self.assertEqual(self.connection.send("GET", "/", {}, None).read(), b"ok")
            self.assertEqual(self.connection.is_reusable(None), is_reusable)

    def test_cancelled_call_sends_nothing(self) -> None:
        def call() -> None:
            scope.cancel()
            self.connection.send("PUT", "/", {}, b"value")

        scope = Scope()
        self.assertRaises(Cancelled, scope.run, call)
        self.connection.close()
        self.assertEqual(self.far.recv(1000), b"")

    def test_header_of_two_lines_is_refused(self) -> None:
        with self.assertRaises(ValueError):
            self.connection.send("GET", "/", {"Via": "a\r\nFence-Token: 1"}, None)

    def test_body_beyond_the_systems_buffer(self) -> None:
        def serve() -> bytes:
            with self.far.makefile("rb") as file:
                file.readline()
                received = file.read(int(http.client.parse_headers(file)["Content-Length"]))
            self.far.sendall(OK)
            return received

        body = random.Random(1).randbytes(4 << 20)
        with ThreadPoolExecutor() as pool:
            received = pool.submit(serve)
            self.assertEqual(self.connection.send("PUT", "/", {}, body).read(), b"ok")
        self.assertTrue(received.result() == body, "the body has changed")
