"""Lets one thread interrupt the call of another. The call handles that as it handles Ctrl-C."""

import _socket
import os
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TypeVar

from . import _clock, _fork

_T = TypeVar("_T")

# Of the running calls, by process and thread. gunicorn patches for gevent after it has imported the
# program, and then a threading.local would be the same for all greenlets.
_scopes: dict[tuple[int, int], Scope] = {}


class Cancelled(BaseException):
    """Is raised once in a cancelled call, where it sleeps or uses a socket."""


class Scope:
    """Runs one call, which any thread can cancel."""

    def __init__(self) -> None:
        self._cancelled = False
        self._wake: threading.Event | None = None  # ends a sleep. Most calls never need one
        self._mutex = threading.Lock()
        self._socket: socket.socket | None = None  # that the call uses now; guarded by _mutex
        self._pid = os.getpid()

    def run(self, function: Callable[[], _T]) -> _T:
        key = _thread_key()
        outer = _scopes.get(key)
        try:
            _scopes[key] = self
            self._check()
            return function()
        finally:
            _set(key, outer)

    def cancel(self) -> None:
        self._cancelled = True
        if wake := self._wake:
            wake.set()
        if os.getpid() != self._pid:  # the socket is the parent's
            return
        with self._mutex, suppress(OSError):
            if self._socket:
                shut_down(self._socket)

    def _sleep(self, seconds: float) -> None:
        wake = self._wake = threading.Event()  # first, because cancel may come at any moment
        if not self._cancelled:
            wake.wait(seconds)

    def _use(self, sock: socket.socket | None) -> None:
        with self._mutex:
            self._socket = sock

    def _check(self) -> None:
        if self._cancelled:
            _set(_thread_key(), None)  # the call may need the network to clean up
            raise Cancelled


def shut_down(sock: socket.socket) -> None:
    """Wake the thread that uses sock. SSLSocket.shutdown would switch the encryption off."""
    if hasattr(socket.socket, "shutdown"):
        socket.socket.shutdown(sock, socket.SHUT_RDWR)
    elif isinstance(inner := getattr(sock, "fd", sock), _socket.socket):
        _socket.socket.shutdown(inner, socket.SHUT_RDWR)  # eventlet's class only wraps a socket
    else:  # a library such as HTTPretty has replaced the socket with a mock
        sock.shutdown(socket.SHUT_RDWR)


def sleep(seconds: float) -> None:
    """Sleep, unless the call is cancelled."""
    _clock.announce(seconds)
    if scope := _current():
        scope._sleep(seconds)
        _fork.halt_if_inherited()
        scope._check()
    else:
        time.sleep(seconds)
        _fork.halt_if_inherited()


def check() -> None:
    """Raise Cancelled if the call is cancelled."""
    if scope := _current():
        scope._check()


def run_breaking(sock: socket.socket, function: Callable[[], _T]) -> _T:
    """Run function. If the call is cancelled meanwhile, break the socket and raise Cancelled."""
    if not (scope := _current()):
        return function()
    scope._use(sock)
    try:
        scope._check()
        return function()
    finally:
        scope._use(None)
        scope._check()


@contextmanager
def postponed() -> Iterator[None]:
    """Let a block or a function finish, even if the call is cancelled meanwhile."""
    key = _thread_key()
    outer = _scopes.pop(key, None)
    try:
        yield
    finally:
        _set(key, outer)


def _current() -> Scope | None:
    return _scopes.get(_thread_key()) if _scopes else None


def _set(key: tuple[int, int], scope: Scope | None) -> None:
    if scope:
        _scopes[key] = scope
    else:
        _scopes.pop(key, None)


def _thread_key() -> tuple[int, int]:
    return os.getpid(), threading.get_ident()
