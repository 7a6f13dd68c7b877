"""The ways of a client to its endpoints. It opens the connections that they ask for."""

import os
import socket
import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from . import _cancel, _clock, _files, _fork
from ._call import Call
from ._files import Lane
from ._names import Names
from ._traffic import LINGER, Traffic
from ._transport import Certificates, Connection, Endpoint, dial, shake_hands, step_timeout
from ._way import Way


class _Demand(NamedTuple):
    call: Call
    endpoint: Endpoint
    tls: ssl.SSLContext | None
    deadline: float
    on_late: Callable[[Connection], None]


class Pool:
    """Each process has its own ways and brakes, because a fork has no threads."""

    def __init__(self, listed: list[Endpoint], certificates: Certificates | None) -> None:
        self.names = Names(endpoint.host for endpoint in listed)
        self._certificates = certificates
        self._traffic: dict[int, Traffic] = {}
        self._ways: dict[tuple[int, Endpoint], Way] = {}

    @property
    def traffic(self) -> Traffic:
        return self._traffic.get(os.getpid()) or self._traffic.setdefault(os.getpid(), Traffic())

    def way(self, endpoint: Endpoint, pid: int = 0) -> Way:
        """Return the way of a process, by default this one. A known pid saves a system call."""
        key = pid or os.getpid(), endpoint
        return self._ways.get(key) or self._ways.setdefault(key, Way(self.traffic))

    def connect(
        self, call: Call, endpoint: Endpoint, deadline: float, on_late: Callable[[Connection], None]
    ) -> Connection:
        """Return a connection for a try. If its handshake outlasts the try, on_late gets it."""
        _fork.halt_if_inherited()
        tls = self._certificates.context() if self._certificates and endpoint.tls else None
        left = _clock.time_until(deadline)
        # Most tries end here, which the benchmark's row python-put needs.
        if not call.copy and (idle := self.way(endpoint).take(call, tls, call.group())):
            return idle
        open_new = partial(self._open, _Demand(call, endpoint, tls, deadline, on_late))
        # Without a free file, another node would be no better. But leave time for the response.
        last_look = deadline - left / 2
        pause = _files.POLL * (4 if call.lane is Lane.WAIT else 1)
        while True:
            try:
                return self.way(endpoint).connect(call, tls, deadline, open_new)
            except OSError as error:
                if not _files.is_shortage(error) or _clock.now() + pause > last_look:
                    raise
            _cancel.sleep(pause)

    def put_back(self, connection: Connection) -> None:
        self.way(connection.endpoint, connection.pid).put_back(connection)
        if connection.group == "patient":
            for way in self._ways.copy().values():
                way.close_surplus()

    def close(self, keep_renewal: bool = False) -> None:
        for way in self._ways.copy().values():
            way.close(keep_renewal)

    def _open(self, demand: _Demand, on_contact: Callable[[], None]) -> Connection:
        call, endpoint, tls, deadline, _ = demand
        _files.make_room(call.lane, lambda: self.close(keep_renewal=True))
        addresses = self.names.resolve(endpoint.host, step_timeout(deadline), verified=bool(tls))
        address = addresses[endpoint.address % len(addresses)]
        family, *_, target = socket.getaddrinfo(address, endpoint.port, 0, socket.SOCK_STREAM)[0]
        dialed_at = time.monotonic()
        sock = socket.socket(family)
        try:
            if not _files.has_room(call.lane, 0):  # many threads may have seen the same room
                raise _files.shortage()
            _fork.keep_from_children(sock)
            dial(sock, target, step_timeout(deadline))
            on_contact()
            if not tls:
                return Connection(endpoint, call.group(), sock, None, dialed_at)
            end = _clock.now() + step_timeout(deadline)
            name = endpoint.host
            secure = tls.wrap_socket(sock, server_hostname=name, do_handshake_on_connect=False)
        except BaseException:
            sock.close()
            raise
        try:
            _fork.keep_from_children(secure)
            shake_hands(secure, end, _cancel.check)
        except (TimeoutError, _cancel.Cancelled):
            self._leave_handshake(demand, secure, dialed_at)
            raise
        except BaseException:
            secure.close()
            raise
        return Connection(endpoint, call.group(), secure, tls, dialed_at)

    def _leave_handshake(self, demand: _Demand, sock: ssl.SSLSocket, dialed_at: float) -> None:
        """Finish a handshake for a later call. A slow node would only get slower with a new one."""
        way = self.way(demand.endpoint)

        def finish() -> None:
            try:
                shake_hands(sock, _clock.now() + LINGER, partial(way.check_handshake, sock))
                demand.on_late(Connection(demand.endpoint, "new", sock, demand.tls, dialed_at))
            except OSError:
                sock.close()
            finally:
                way.end_handshake(sock)

        if way.adopt_handshake(sock, dialed_at):
            with suppress(RuntimeError):  # no thread starts while the program exits
                _fork.thread(finish).start()
                return
            way.end_handshake(sock)
        sock.close()
