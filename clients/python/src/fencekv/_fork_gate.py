"""Keeps a fork from happening in the middle of a health check.

The child would inherit the check's locks without its thread. If the check is importing a database
driver, for example, the child would hang forever when it imports that driver.
"""

from __future__ import annotations

import functools
import os
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from . import _fork

_POLL = 0.005  # seconds. A signal handler may fork, so there is no mutex

# Each side first enters itself here, and then looks at the other side.
_calls: dict[object, float] = {}  # until when a fork waits for each
_forking: set[int] = set()  # threads


@contextmanager
def closed(seconds: float) -> Iterator[None]:
    """Let forks wait for the block, but only in its first seconds, because it may hang."""
    _register()
    call = object()
    try:
        _calls[call] = time.monotonic() + seconds
        while _forking:
            _calls.pop(call, None)
            time.sleep(_POLL)
            _fork.halt_if_inherited()
            _calls[call] = time.monotonic() + seconds
        yield
    finally:
        _calls.pop(call, None)


@functools.cache
def _register() -> None:
    """The newest hook runs first. So the program's hooks find the check's connection idle."""
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=_await_calls, after_in_parent=_end_fork, after_in_child=_reset)


def _await_calls() -> None:
    if _fork.uncounted.get():  # a check can't wait for itself
        return
    _forking.add(threading.get_ident())
    while time.monotonic() < max(_calls.copy().values(), default=0):
        time.sleep(_POLL)


def _end_fork() -> None:
    _forking.discard(threading.get_ident())


def _reset() -> None:
    _calls.clear()
    _forking.clear()
