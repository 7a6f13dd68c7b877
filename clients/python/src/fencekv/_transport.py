"""Connections with deadlines, their pool, and TLS. Nothing here sends a request twice."""

from __future__ import annotations

import http.client
import io
import ipaddress
import os
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal, NamedTuple, Optional, TypeVar, Union, cast
from urllib.parse import urlsplit

from . import _cancel, _clock, _files, _fork
from ._files import Lane
from ._names import Names
from ._traffic import LINGER

_T = TypeVar("_T")

File = Optional[Union[str, "os.PathLike[str]"]]
# Calls that share connections. A new connection is one whose handshake has outlasted its call.
Group = Union[Lane, Literal["patient", "new"]]

NETWORK_ERRORS = (OSError, http.client.HTTPException)

_CONNECT_TIMEOUT = 3
_MAX_IDLE = 64  # connections of one lane to one node
_IDLE_TIMEOUT = 60  # below the node's, so that a write doesn't meet a connection as it closes
_PATIENT_IDLE_TIMEOUT = 15  # a connection that several renewals have not needed is one too many
_MAX_LEFT_HANDSHAKES = 8  # at one node
_HANDSHAKE_POLL = 0.05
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
    """The socket as http.client sees it.

    The timeout of a socket starts again with each packet, so an answer that trickles in would
    never time out. Here all reads and writes share one deadline.
    """

    def __init__(self, sock: socket.socket) -> None:
        self._sock = sock
        self.deadline = 0.0
        self.extend: Callable[[], float] | None = None  # gives a read one later deadline

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[_finish(self._sock, self.deadline, self._sock.send, rest) :]

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            return _finish(self._sock, self.deadline, self._sock.recv_into, buffer)
        except socket.timeout as error:
            if error.errno or not self.extend:
                raise
        self.deadline = self.extend()
        self.extend = None
        return self.readinto(buffer)

    def close(self) -> None:
        """Do nothing. Each answer closes its file, but the socket belongs to the Connection."""


class Connection:
    """An open connection to a node. One thread uses it at a time."""

    def __init__(
        self, endpoint: Endpoint, group: Group, sock: socket.socket, tls: ssl.SSLContext | None
    ) -> None:
        self._sock = sock
        self.endpoint = endpoint
        self.group = group
        self.idle_since = time.monotonic()
        self._tls = tls
        self._pid = os.getpid()
        self._used = time.monotonic()
        self._timed = _TimedSocket(sock)
        self._http = http.client.HTTPConnection(endpoint.host, endpoint.port)
        self._http.sock = cast(socket.socket, self._timed)

    def set_deadline(self, deadline: float, extend: Callable[[], float] | None = None) -> None:
        self._timed.deadline = deadline
        self._timed.extend = extend

    def send(
        self, method: str, target: str, headers: dict[str, Any], body: bytes | None
    ) -> http.client.HTTPResponse:
        self._used = time.monotonic()
        # A node can refuse a large body and hang up before all of it is sent. Read its answer.
        with suppress(ConnectionError, ssl.SSLError):
            self._http.request(method, target, body, headers)
        return self.receive()

    def receive(self) -> http.client.HTTPResponse:
        return self._http.getresponse()

    def is_reusable(self, tls: ssl.SSLContext | None) -> bool:
        if self._pid != os.getpid():  # after a fork, the connection is the parent's
            return False
        if self._http.sock is None or self._tls is not tls:
            return False
        self._sock.setblocking(False)
        try:
            self._sock.recv(1)  # succeeds if the node has hung up
        except (BlockingIOError, ssl.SSLWantReadError):
            return time.monotonic() - self._used < _IDLE_TIMEOUT
        except OSError:
            pass
        return False

    def interrupt(self) -> None:
        """Break the connection, and so wake the thread that uses it."""
        if self._pid == os.getpid():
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
        if cacert:
            context.load_verify_locations(cacert)
        else:
            context.load_default_certs()
        if cert:
            context.load_cert_chain(cert, key, password="")  # never ask at the terminal
        self._context, self._contents = context, contents


class Demand(NamedTuple):
    """What a try asks of the Pool."""

    endpoint: Endpoint
    lane: Lane
    group: Group
    awaits_handshake: bool  # that another try has left
    on_contact: Callable[[], None]  # is called when the node is reached, before any wait for TLS
    on_late: Callable[[Connection], None]  # gets the connection if its handshake outlasts the try


class Pool:
    """Opens connections, and keeps idle ones for later calls of the same group."""

    def __init__(self, certificates: Certificates | None) -> None:
        self.names = Names()
        self._certificates = certificates
        self._idle: dict[tuple[Endpoint, Group], deque[Connection]] = {}
        # Handshakes that calls have left to a thread, with the process that has this thread.
        self._left: dict[ssl.SSLSocket, tuple[Endpoint, int]] = {}

    def connect(self, demand: Demand, deadline: float) -> Connection:
        _fork.halt_if_inherited()
        endpoint, lane, group, awaits_handshake, on_contact, _ = demand
        tls = self._certificates.context() if self._certificates and endpoint.tls else None
        # Without a free file, another node would be no better. But leave time for the response.
        last_look = deadline - _clock.time_until(deadline) / 2
        last_wait = min(deadline, _clock.now() + _CONNECT_TIMEOUT)
        pause = _files.POLL * (4 if lane is Lane.WAIT else 1)
        while True:
            waits = awaits_handshake and self._count_left(endpoint) > 0
            if connection := self._take(endpoint, group, tls) or self._take(endpoint, "new", tls):
                connection.group = group
                on_contact()
                return connection
            if waits:
                on_contact()
                _cancel.sleep(min(_clock.time_until(last_wait), _HANDSHAKE_POLL))
                continue
            try:
                _files.make_room(lane, lambda: self.close(keep_renewal=True))
                return Connection(endpoint, group, self._open(demand, tls, deadline), tls)
            except OSError as error:
                if not _files.is_shortage(error) or _clock.now() + pause > last_look:
                    raise
            _cancel.sleep(pause)

    def put_back(self, connection: Connection) -> None:
        connection.set_deadline(0)
        connection.idle_since = time.monotonic()
        key = connection.endpoint, connection.group
        self._idle.setdefault(key, deque(maxlen=_MAX_IDLE)).append(connection)
        if connection.group == "patient":
            self._close_surplus()

    def drop(self, endpoint: Endpoint, group: Group) -> None:
        """Make the next try at endpoint look its name up, and not reuse a connection.

        Renewals and patient calls give up their connections only after their own failures.
        """
        for each in group, Lane.CALL, Lane.WAIT:
            self._idle.pop((endpoint, each), None)

    def close(self, keep_renewal: bool = False) -> None:
        self._left.clear()
        for (_, group), idle in self._idle.copy().items():
            kept = 1 if keep_renewal and group in (Lane.RENEWAL, "patient") else 0
            with suppress(IndexError):
                while len(idle) > kept:
                    idle.popleft().close()

    def _take(
        self, endpoint: Endpoint, group: Group, tls: ssl.SSLContext | None
    ) -> Connection | None:
        with suppress(LookupError):
            while not (connection := self._idle[endpoint, group].pop()).is_reusable(tls):
                connection.close()
            return connection
        return None

    def _close_surplus(self) -> None:
        """Close what a failover or an overlap has left, because each connection costs a node."""
        too_old = time.monotonic() - _PATIENT_IDLE_TIMEOUT
        for (_, group), idle in self._idle.copy().items():
            with suppress(IndexError):
                while group in ("patient", "new") and idle[0].idle_since < too_old:
                    idle.popleft().close()

    def _open(self, demand: Demand, tls: ssl.SSLContext | None, deadline: float) -> socket.socket:
        def timeout() -> float:
            return min(_clock.time_until(deadline), _CONNECT_TIMEOUT)

        endpoint = demand.endpoint
        addresses = self.names.resolve(endpoint.host, endpoint.port, timeout())
        address = addresses[endpoint.address % len(addresses)]
        family, *_, target = socket.getaddrinfo(address, endpoint.port, 0, socket.SOCK_STREAM)[0]
        sock = socket.socket(family)
        try:
            if not _files.has_room(demand.lane, 0):  # many threads may have seen the same room
                raise _files.shortage()
            _fork.keep_from_children(sock)
            _connect(sock, target, timeout())
            demand.on_contact()
            if not tls:
                return sock
            end = _clock.now() + timeout()
            name = endpoint.host
            secure = tls.wrap_socket(sock, server_hostname=name, do_handshake_on_connect=False)
        except BaseException:
            sock.close()
            raise
        try:
            _fork.keep_from_children(secure)
            _shake_hands(secure, end, _cancel.check)
        except (socket.timeout, _cancel.Cancelled):
            self._leave_handshake(demand, secure)
            raise
        except BaseException:
            secure.close()
            raise
        return secure

    def _leave_handshake(self, demand: Demand, sock: ssl.SSLSocket) -> None:
        """Finish a handshake for a later call. A slow node would only get slower with a new one."""
        endpoint = demand.endpoint

        def check_open() -> None:
            if sock not in self._left:
                raise OSError("the pool was closed")

        def finish() -> None:
            try:
                _shake_hands(sock, _clock.now() + LINGER, check_open)
                demand.on_late(Connection(endpoint, "new", sock, sock.context))
            except OSError:
                sock.close()
            finally:
                self._left.pop(sock, None)

        if self._count_left(endpoint) < _MAX_LEFT_HANDSHAKES:
            self._left[sock] = endpoint, os.getpid()
            with suppress(RuntimeError):  # no thread starts while the program exits
                _fork.thread(finish).start()
                return
        self._left.pop(sock, None)
        sock.close()

    def _count_left(self, endpoint: Endpoint) -> int:
        return list(self._left.copy().values()).count((endpoint, os.getpid()))


def _shake_hands(sock: ssl.SSLSocket, deadline: float, check: Callable[[], None]) -> None:
    """Continue a handshake until check raises an exception. That leaves the socket intact."""

    def attempt(seconds: float) -> None:
        check()
        sock.settimeout(min(seconds, _HANDSHAKE_POLL))
        sock.do_handshake()

    _clock.wait(deadline, attempt)
    check()


def _connect(sock: socket.socket, target: Any, timeout: float) -> None:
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


def _finish(sock: socket.socket, deadline: float, method: Callable[..., _T], *args: object) -> _T:
    """Call a blocking method of sock, unless the deadline passes or the call is cancelled."""

    def attempt(seconds: float) -> _T:
        sock.settimeout(seconds)
        return method(*args)

    with _cancel.breaking(sock):
        return _clock.wait(deadline, attempt)
