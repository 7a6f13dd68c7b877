"""Connections with deadlines, and TLS. Nothing here sends a request twice."""

import http.client
import io
import ipaddress
import os
import socket
import ssl
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Literal, NamedTuple, cast
from urllib.parse import urlsplit

from . import _cancel, _clock, _fork
from ._files import Lane
from ._response import Response

File = str | os.PathLike[str] | None
# Calls that share connections. A new connection is one whose handshake has outlasted its call.
Group = Lane | Literal["patient", "new"]

NETWORK_ERRORS = (OSError, http.client.HTTPException)
HANDSHAKE_POLL = 0.05

_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_BUFFER_SIZE = 16 << 10  # the largest record of TLS
_CONNECT_TIMEOUT = 3
_IDLE_TIMEOUT = 60  # below the node's, so that a write doesn't meet a connection as it closes
_REREAD_AFTER = 1  # seconds between two looks at the files for TLS


class Endpoint(NamedTuple):
    url: str
    host: str
    port: int
    tls: bool
    address: int = 0  # index into the addresses of host

    @staticmethod
    def parse(text: str, scheme: str) -> Endpoint:
        if "://" in text:
            scheme, text = text.split("://", 1)
        url = f"{scheme.lower()}://{text}".removesuffix("/")
        parts = urlsplit(url)
        if "@" in url:  # don't show the password
            raise ValueError("an endpoint contains a user name\nPass the secret as auth_token.")
        if not parts.hostname or url not in (f"http://{parts.netloc}", f"https://{parts.netloc}"):
            raise ValueError(f"{url!r} is no endpoint\nUse a URL like http://127.0.0.1:8700.")
        tls = parts.scheme == "https"
        host = parts.hostname.encode("idna").decode()  # fails now, and not between two tries
        return Endpoint(url, host, parts.port or (443 if tls else 80), tls)

    def is_private(self) -> bool:
        """Report whether nobody on the network can read what is sent here."""
        try:
            return self.tls or ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"


class _TimedSocket(io.RawIOBase):
    """A socket with a deadline.

    The timeout of a socket starts again with each packet, so an answer that trickles in would
    never time out. Here all reads and writes share one deadline.

    It makes few system calls, because each also hands the interpreter to another thread. The
    benchmark's rows python-read and python-put show that.
    """

    def __init__(self, sock: socket.socket) -> None:
        self._sock = sock
        self.deadline = 0.0
        self.extensions: Iterator[float] = iter(())  # later deadlines for a read that times out
        self._received = 0
        self._unsent = b""
        self._blocks = True

    def is_quiet(self) -> bool:
        """Report whether the node has neither hung up nor sent anything."""
        self._sock.setblocking(False)
        self._blocks = False
        try:
            self._sock.recv(1)
        except OSError as error:
            return isinstance(error, _WOULD_BLOCK)
        return False

    def sendall(self, data: bytes) -> None:
        """Keep data for flush_request, so that a head and its body share a packet."""
        self._unsent += data

    def flush_request(self) -> None:
        rest = memoryview(self._unsent)
        self._unsent = b""
        try:
            if not self._blocks:  # most requests fit into the system's buffer, and need no timeout
                rest = rest[self._send_at_once(rest) :]
            while rest:
                rest = rest[self._finish(partial(self._send, rest)) :]
        except ConnectionError, ssl.SSLError:
            pass  # a node can refuse a large body and hang up early, so read its answer

    def readable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._received

    def readinto(self, buffer: Any) -> int:
        if self._unsent:  # a wrapper such as VCR.py sends the request only in getresponse
            self.flush_request()
        while True:
            try:
                count = self._finish(partial(self._receive, buffer))
                self._received += count
                return count
            except TimeoutError as error:
                if error.errno or (later := next(self.extensions, None)) is None:
                    raise
            self.deadline = later

    def close(self) -> None:
        """Do nothing. The garbage collector may call this before a response has flushed it."""

    def _finish(self, attempt: Callable[[float], int]) -> int:
        """Repeat an attempt until it succeeds, the deadline passes or the call is cancelled."""
        return _cancel.run_breaking(self._sock, lambda: _clock.wait(self.deadline, attempt))

    def _send_at_once(self, data: memoryview) -> int:
        _cancel.check()
        try:
            return self._sock.send(data)
        except _WOULD_BLOCK:
            return 0

    def _send(self, data: memoryview, seconds: float) -> int:
        self._block_for(seconds)
        return self._sock.send(data)

    def _receive(self, buffer: Any, seconds: float) -> int:
        self._block_for(seconds)
        return self._sock.recv_into(buffer)

    def _block_for(self, seconds: float) -> None:
        self._blocks = True
        self._sock.settimeout(seconds)


class _Stream(io.BufferedReader):
    """The socket as http.client sees it, and the one file that all its responses read from."""

    def __init__(self, timed: _TimedSocket) -> None:
        super().__init__(timed, _BUFFER_SIZE)
        self.sendall = timed.sendall

    def makefile(self, mode: str) -> _Stream:
        return self

    def close(self) -> None:
        """Do nothing. Each answer closes its file, but the socket belongs to the Connection."""


class Connection:
    """An open connection to a node. One thread uses it at a time."""

    def __init__(
        self,
        endpoint: Endpoint,
        group: Group,
        sock: socket.socket,
        tls: ssl.SSLContext | None,
        dialed_at: float,
    ) -> None:
        self._sock = sock
        self.endpoint = endpoint
        self.group = group
        self.dialed_at = dialed_at
        self.idle_since = time.monotonic()
        self._tls = tls
        self.pid = os.getpid()
        self._used = time.monotonic()
        self._timed = _TimedSocket(sock)
        self._stream = _Stream(self._timed)
        self._http = http.client.HTTPConnection(endpoint.host, endpoint.port)
        self._http.sock = cast(socket.socket, self._stream)
        self._http.auto_open = 0  # its own connection would have no TLS and no deadline
        self._http.response_class = Response

    def set_deadline(self, deadline: float, extensions: Iterable[float] = ()) -> None:
        self._timed.deadline = deadline
        self._timed.extensions = iter(extensions)

    def send(
        self, method: str, target: str, headers: dict[str, Any], body: bytes | None
    ) -> http.client.HTTPResponse:
        self._used = time.monotonic()
        self._http.request(method, target, body, headers)
        self._timed.flush_request()
        return self.receive()

    def receive(self) -> http.client.HTTPResponse:
        return self._http.getresponse()

    def is_reusable(self, tls: ssl.SSLContext | None) -> bool:
        if self.pid != os.getpid():  # after a fork, the connection is the parent's
            return False
        if self._http.sock is None or self._tls is not tls:
            return False
        if self._stream.tell() != self._timed.tell():  # the rest would pass for the next response
            return False
        return self._timed.is_quiet() and time.monotonic() - self._used < _IDLE_TIMEOUT

    def interrupt(self) -> None:
        """Break the connection, and so wake the thread that uses it."""
        if self.pid == os.getpid():
            with suppress(OSError):
                _cancel.shut_down(self._sock)

    def close(self) -> None:
        self._sock.close()

    __del__ = close


class Certificates:
    """The files for TLS, which may be replaced while the program runs."""

    def __init__(self, cacert: File, cert: File, key: File) -> None:
        self._files = [Path(f).absolute() if f else None for f in (cacert, cert, key)]
        self._contents: list[bytes] | None = None
        self._load()

    def context(self) -> ssl.SSLContext:
        if time.monotonic() - self._read >= _REREAD_AFTER:
            with suppress(OSError):  # keep what works: somebody may be replacing the files now
                self._load()
        return self._context

    def _load(self) -> None:
        self._read = time.monotonic()
        contents = [file.read_bytes() for file in self._files if file]
        if contents == self._contents:
            return
        cacert, cert, key = self._files
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # checks certificates and names
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # a trusted CA need not be a root
        if cacert:
            context.load_verify_locations(cacert)
        else:
            context.load_default_certs()
        if cert:
            context.load_cert_chain(cert, key, password="")  # never ask at the terminal
        self._context, self._contents = context, contents


def step_timeout(deadline: float) -> float:
    """Return how long a try waits for a lookup, a dial or a handshake."""
    return min(_clock.time_until(deadline), _CONNECT_TIMEOUT)


def shake_hands(sock: ssl.SSLSocket, deadline: float, check: Callable[[], None]) -> None:
    """Continue a handshake until check raises an exception. That leaves the socket intact."""

    def attempt(seconds: float) -> None:
        check()
        sock.settimeout(min(seconds, HANDSHAKE_POLL))
        sock.do_handshake()

    _clock.wait(deadline, attempt)
    check()


def dial(sock: socket.socket, target: Any, timeout: float) -> None:
    sock.settimeout(timeout)
    try:
        sock.connect(target)
    except OSError:
        _clock.announce(timeout)  # a late success is more likely to be a pause
        raise
    finally:
        _fork.halt_if_inherited()
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # Probes notice within 4 s that a node has vanished, which is before a caller that waits
    # for a lock loses its place in the queue.
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    probes = {"TCP_KEEPIDLE": 1, "TCP_KEEPALIVE": 1, "TCP_KEEPINTVL": 1, "TCP_KEEPCNT": 3}
    for name, value in probes.items():
        with suppress(AttributeError, OSError):  # no system has all of them
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
