"""Keeps the client's threads, and the connections that they use, in the process that made them.

A real thread doesn't exist in the child of a fork. With gevent or eventlet, a thread is a greenlet,
and each child gets a copy of it. So every thread of the client comes from thread, and calls
halt_if_inherited after each wait.
"""

import _socket
import _thread
import os
import socket
import threading
import weakref
from collections.abc import Callable
from contextlib import closing, suppress
from contextvars import ContextVar

# The process of the running thread, if that is one of the client's. A threading.local would be the
# same for all greenlets, if the program imports this package before it patches.
_owner: ContextVar[int | None] = ContextVar("fencekv_owner", default=None)

# Is set in a health check. Its children are helpers, and no workers of the program.
uncounted: ContextVar[bool] = ContextVar("fencekv_uncounted", default=False)
_forks = 0

_sockets: weakref.WeakKeyDictionary[socket.socket, os.stat_result] = weakref.WeakKeyDictionary()


def thread(function: Callable[[], object], name: str = "fencekv") -> threading.Thread:
    """Return a daemon thread that runs only in this process. The caller starts it."""
    check_interpreter()
    pid = os.getpid()

    def run() -> None:
        _owner.set(pid)
        halt_if_inherited()
        try:
            function()
        finally:
            halt_if_inherited()

    return threading.Thread(target=run, name=name, daemon=True)


def check_interpreter() -> None:
    """Raise RuntimeError in a subinterpreter that forbids daemon threads.

    Other threads would not do: a lock or config that is still open would keep the interpreter from
    ending, and the lock would be renewed forever.
    """
    if not _thread.daemon_threads_allowed():
        raise RuntimeError(
            "this needs a daemon thread, which a subinterpreter can't have\n"
            "Keep locks, configs, registrations, followers and async watches in the main "
            "interpreter, and pass the token or the values to your workers."
        )


def is_own_thread() -> bool:
    """Report whether the client has started what is running, rather than a call of the program."""
    return _owner.get() is not None


def halt_if_inherited() -> None:
    """Never return in the copy of a parent's thread.

    An exception would run the thread's cleanup, which removes reports and releases locks.
    """
    owner = _owner.get()
    if owner is not None and owner != os.getpid():
        threading.Event().wait()


def keep_from_children(sock: socket.socket) -> None:
    """Make sock unusable after a fork. A copy that waits for it would take the parent's data."""
    if hasattr(os, "register_at_fork"):
        _sockets[sock] = os.fstat(sock.fileno())


def count() -> int:
    """Return how often the program has forked."""
    return _forks


def _count_fork() -> None:
    global _forks
    if not uncounted.get():
        _forks += 1


def _enter_child() -> None:
    _owner.set(None)  # a function of the program has forked, and its child may use the client
    for sock, identity in list(_sockets.items()):
        with suppress(OSError):
            # A daemon may have closed all files, and reused their numbers.
            if os.path.samestat(os.fstat(sock.fileno()), identity):
                _disconnect(sock.fileno())
    _sockets.clear()


def _disconnect(file: int) -> None:
    """Keep the number taken, because its socket will close it. The hub must not run yet."""
    with closing(_socket.socket(socket.AF_UNIX)) as unconnected:
        os.dup2(unconnected.fileno(), file, inheritable=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_parent=_count_fork, after_in_child=_enter_child)
