"""The clock for timeouts. It leaves out the program's own pauses, which are no fault of a node.

Each thread has its own. Between two readings it advances by little more than the wait that the
thread has announced. Never count a lease with it, because the store's time doesn't stop.
"""

import threading
import time
from collections.abc import Callable
from typing import TypeVar

from . import _fork

_T = TypeVar("_T")

_SLACK = 0.1  # a thread that is later than this was paused
_MIN_SLICE = 0.1


class _Clock(threading.local):
    paused = 0.0
    due = float("inf")  # the time.monotonic() of the next reading, at the latest


_own = _Clock()


def now() -> float:
    real = time.monotonic()
    if (late := real - _own.due) > 0:
        _own.paused += late
    _own.due = real + _SLACK
    return real - _own.paused


def announce(seconds: float) -> float:
    """Count a wait of up to so many seconds since the last reading, and return them."""
    _own.due += seconds
    return seconds


def time_until(deadline: float) -> float:
    left = deadline - now()
    if left <= 0:
        raise TimeoutError("timed out")
    return left


def wait(deadline: float, attempt: Callable[[float], _T]) -> _T:
    """Repeat attempt with short timeouts, because a pause could hide in a long one."""
    while True:
        left = time_until(deadline)
        try:
            return attempt(announce(min(left, max(left / 8, _MIN_SLICE))))
        except TimeoutError as error:
            if error.errno:  # the system has given up on the connection
                raise
        finally:
            _fork.halt_if_inherited()
