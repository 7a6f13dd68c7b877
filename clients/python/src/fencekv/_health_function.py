"""Calls the function that a program has passed as its health check."""

import asyncio
import inspect
import os
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, wait
from contextlib import ContextDecorator, suppress
from contextvars import ContextVar
from typing import Any

from . import _fork, _fork_gate, _health, _libraries, _log
from ._hedge import TICK

# Is set inside a call, and says whether its result still counts.
_is_awaited: ContextVar[Callable[[], bool]] = ContextVar("fencekv_health")


def check_arguments(health: object, within: object) -> None:
    if health is not None and not callable(health):
        raise TypeError("health is no function\nPass one that takes no arguments.")
    if inspect.iscoroutinefunction(health):
        raise TypeError("health is no plain function\nPass one, or use AsyncClient.")
    if isinstance(within, bool) or not isinstance(within, (int, float)) or not within > 0:
        raise ValueError("healthy_within is no time\nPass seconds, such as 60.")


def is_caller() -> bool:
    """Report whether the running code belongs to a health check."""
    return _is_awaited.get(None) is not None


class HealthFunction:
    """One call runs at a time, each in a new thread."""

    def __init__(self, function: Callable[[], object]) -> None:
        self._function = function
        self._gate = _fork_gate.ForkGate()
        self._logged = ""  # the last failure since a pass

    def call(self, is_awaited: Callable[[], bool]) -> str:
        """Return the failure, or "" for a pass. An exception's text may quote a secret."""
        _is_awaited.set(is_awaited)
        _fork.uncounted.set(True)
        # A fork from an event loop would block the very call that it waits for.
        fork_delay = 0 if isinstance(self._function, _OnLoop) else _health.TIMEOUT
        try:
            failure = detail = self._gate.call(self._call_and_release, fork_delay)
        except BaseException as error:  # sys.exit can't end the program from a thread
            failure = type(error).__name__
            detail = f"{failure}: {_text_of(error)}"
        _fork.halt_if_inherited()
        if is_awaited() and failure != self._logged:
            self._logged = failure
            if failure:
                _log.warning("the health check fails: %s", detail)
        return failure

    def _call_and_release(self) -> str:
        return _libraries.call_and_release(lambda: _failure_in(self._function()))


def _failure_in(result: object) -> str:
    if result is False:
        return "it returned False"
    if inspect.iscoroutine(result):
        result.close()
    if inspect.isawaitable(result):
        return "it returned an awaitable, which needs AsyncClient"
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        return "it returned a generator"
    if isinstance(result, BaseException):
        return "it returned an exception"
    if inspect.isroutine(result):
        return "it returned a function that it hasn't called"
    if isinstance(result, (Future, ContextDecorator)):
        return "it returned work that it hasn't waited for"
    status = _number_in(result, "status_code") or _number_in(result, "status")
    if status >= 400:
        return f"status {status}"
    if code := _number_in(result, "returncode"):
        return f"exit code {code}"
    return ""


def _number_in(result: object, name: str) -> int:
    with suppress(Exception):  # the result lacks it, or its property fails
        if isinstance(number := getattr(result, name), int):
            return int(number)
    return 0


def _text_of(error: BaseException) -> str:
    try:
        return str(error)
    except Exception:  # the call must end with a result, or no other one would begin
        return "its text is unreadable"


def on_running_loop(health: Any) -> Any:
    """Return the argument health of an AsyncClient as one for a Client, which checks it."""
    return _OnLoop(health, asyncio.get_running_loop()) if callable(health) else health


def is_left_with_parent(health: object) -> bool:
    """Report whether a function needs the event loop of another process."""
    return isinstance(health, _OnLoop) and health.pid != os.getpid()


class _OnLoop:
    """Calls a function in the caller's thread, and awaits its result in the event loop."""

    def __init__(self, function: Callable[[], object], loop: asyncio.AbstractEventLoop) -> None:
        self.pid = os.getpid()
        self._function = function
        self._loop = loop

    def __call__(self) -> object:
        result = self._function()
        while inspect.isawaitable(result):  # an async function may lack an await
            result = self._await(result)
        return result

    def _await(self, awaitable: Awaitable[object]) -> object:
        """Cancel a late task, but wait for its end, so that the next one doesn't overlap it."""
        uncancelled: list[Any] = []

        async def run() -> object:
            uncancelled.append(asyncio.current_task())
            return await _libraries.await_and_release(awaitable)

        future = asyncio.run_coroutine_threadsafe(run(), self._loop)
        while not future.done():
            wait([future], TICK)
            _fork.halt_if_inherited()
            if self._loop.is_closed():
                raise RuntimeError("the event loop is closed")
            if uncancelled and not _is_awaited.get()():
                self._loop.call_soon_threadsafe(uncancelled.pop().cancel)
        return future.result()
