"""Keeps a fork from happening in the middle of a health check.

The child would inherit the check's locks without its thread. If the check is importing a database
driver, for example, the child would hang forever when it imports that driver.
"""

import functools
import os
import threading
import time
from collections.abc import Callable

from . import _fork

_POLL = 0.005  # seconds. A signal handler may fork, so there is no mutex
_BACKOFF = 10
_MAX_QUIET_CALLS = 100


class _Call:
    def __init__(self, seconds: float) -> None:
        self.deadline = time.monotonic() + seconds  # until then, forks wait
        self.has_seen_fork = False
        self.has_delayed_fork = False


# Each side first enters itself here, and then looks at the other side.
_calls: set[_Call] = set()
_forking: set[int] = set()  # threads


class ForkGate:
    """The gate of one health check, whose calls don't overlap.

    A check may need the fork that waits for it, as when it requests its own service and the handler
    forks. So once a fork has waited in vain, none waits until a call has ended without a fork.

    If a service has several workers, another one often serves the check. So each further wait in
    vain multiplies the number of calls in a row that must end without a fork, up to a limit. The
    failure may also be a coincidence, so a call that passes while a fork waits resets that number.
    """

    def __init__(self) -> None:
        self._quiet_calls = 0  # in a row without a fork
        self._quiet_calls_needed = 0
        self._delays_forks = True

    def call(self, find_failure: Callable[[], str], seconds: float) -> str:
        """Let forks wait for the function, but only in its first seconds, because it may hang."""
        call = _begin_call(seconds if self._delays_forks else 0)
        has_passed = False
        try:
            failure = find_failure()
            has_passed = not failure and time.monotonic() < call.deadline
            return failure
        finally:
            _calls.discard(call)
            if not call.has_seen_fork:
                self._quiet_calls += 1
            else:
                self._quiet_calls = 0
            if call.has_delayed_fork and not has_passed:
                # An early failure counts too, because the check may have a shorter timeout.
                needed = max(1, _BACKOFF * self._quiet_calls_needed)
                self._quiet_calls_needed = min(needed, _MAX_QUIET_CALLS)
                self._delays_forks = False
            elif call.has_delayed_fork:
                self._quiet_calls_needed = 0
            elif self._quiet_calls >= self._quiet_calls_needed:
                self._delays_forks = True


def watch_running_calls() -> Callable[[], bool]:
    """Return a function that reports whether the program has forked during a call that runs now."""
    calls = _calls.copy()
    return lambda: any(call.has_seen_fork for call in calls)


def _begin_call(seconds: float) -> _Call:
    _register()
    while True:
        call = _Call(seconds)
        _calls.add(call)
        if not _forking:
            return call
        _calls.discard(call)
        time.sleep(_POLL)
        _fork.halt_if_inherited()


@functools.cache
def _register() -> None:
    """The newest hook runs first. So the program's hooks find the check's connection idle."""
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=_await_calls, after_in_parent=_end_fork, after_in_child=_reset)


def _await_calls() -> None:
    if _fork.uncounted.get():  # a check can't wait for itself
        return
    _forking.add(threading.get_ident())
    calls = _calls.copy()
    for call in calls:
        call.has_seen_fork = True
        if time.monotonic() < call.deadline:
            call.has_delayed_fork = True
    while any(call in _calls and time.monotonic() < call.deadline for call in calls):
        time.sleep(_POLL)


def _end_fork() -> None:
    _forking.discard(threading.get_ident())


def _reset() -> None:
    _calls.clear()
    _forking.clear()
