"""Runs the health check of a consumer, and combines it with what the program says."""

import queue
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import Any

from . import _exit, _fork, _health, _imports, _log
from ._health import INTERVAL, CallState, HealthState, Phase
from ._health_function import HealthFunction

_SICK_PREFIX = "fails its health check: "
_IMPORT_POLL = 0.1  # seconds

_HASTE_WARNING = (
    "healthy_within is %gs, and the first health check comes after a second. So rollouts will "
    "undo every change. Allow more, such as 60"
)


class HealthCheck:
    """Passes the combined report to publish, which must not wait.

    Only the check's thread and the one that calls tell take the mutex. So a signal handler may call
    stop, and a forked child makes a new HealthCheck.
    """

    def __init__(
        self,
        function: Callable[[], object],
        within: float,
        only_forks: Callable[[], bool],
        publish: Callable[[dict[str, Any]], None],
    ) -> None:
        if within <= _health.DELAY:
            _log.warning(_HASTE_WARNING, within)
        self._function = HealthFunction(function)
        self._only_forks = only_forks
        self._publish = publish
        self._stopping = False
        self._started = False
        # The result of a call, or None for any other news.
        self._news: queue.SimpleQueue[str | None] = queue.SimpleQueue()

        self._has_called = False  # only the check's thread uses it

        self._mutex = threading.Lock()  # guards the fields below
        self._state = HealthState(within)
        self._said: dict[str, Any] = {}  # the report as it would be without a check
        self._store = ""
        self._running: dict[str, Any] = {}  # those fields of the last healthy report
        self._failed: int | None = None  # the first revision refused since then

    def tell(self, said: dict[str, Any], store: str) -> None:
        """Take what the program says about its values."""
        with self._mutex:
            if store != self._store:  # the revisions of another store mean nothing
                self._store, self._running, self._failed = store, {}, None
            self._said = said
            self._publish(self._compose(self._note_statement()))
        if self._started:
            self._news.put(None)
        elif said["state"] == "healthy":
            self._started = True
            # Python can give a thread its starter's context, which may be a request's.
            Context().run(_fork.thread(self._run, "fencekv health").start)

    def unreported_failures(self) -> int:
        """A signal handler may call this, so it takes no mutex."""
        return self._state.unreported_failures()

    def stop(self) -> None:
        self._stopping = True
        self._news.put(None)

    def _run(self) -> None:
        result = None
        while True:
            with self._mutex:
                if self._is_stopping():
                    self._state.stop()
                    return
                begins = self._advance(result)
                wake_at = self._state.wake_at()
                if self._awaits_first_call():
                    wake_at = min(wake_at, time.monotonic() + _IMPORT_POLL)
            if begins:
                self._begin_call()
            result = None
            with suppress(queue.Empty):  # neither a fork nor SIGTERM sends news
                result = self._news.get(timeout=min(max(wake_at - time.monotonic(), 0), INTERVAL))
            _fork.halt_if_inherited()

    def _begin_call(self) -> None:
        def call() -> None:
            self._news.put(self._function.call(self._is_awaited))

        self._has_called = True
        try:
            _fork.thread(call, "fencekv health call").start()
        except RuntimeError:
            self._news.put("no thread could start")

    def _is_awaited(self) -> bool:
        return self._state.call is CallState.CURRENT and not self._is_stopping()

    def _is_stopping(self) -> bool:
        return self._stopping or _exit.Sigterm.received

    # The callers of the methods below hold the mutex.

    def _advance(self, result: str | None) -> bool:
        """Report a new phase, and return whether a call must begin."""
        is_checked, now = self._note_statement(), time.monotonic()
        if self._awaits_first_call() and _imports.are_running():
            self._state.postpone(now + _IMPORT_POLL + _health.DELAY)
        if result is not None:
            self._state.advance(now)  # this thread may be late, and a late result must not count
            self._state.returned(result)
        begins = self._state.advance(now)
        self._publish(self._compose(is_checked))
        return begins

    def _awaits_first_call(self) -> bool:
        return not self._has_called and self._state.phase is Phase.UNPROVEN

    def _note_statement(self) -> bool:
        """Pass the program's state on, and return whether this process is checked."""
        is_checked = not self._only_forks()
        if not is_checked or self._said["state"] == "trying":
            self._state.change()
        elif self._said["state"] == "healthy":
            self._state.accept(time.monotonic())
        return is_checked

    def _compose(self, is_checked: bool) -> dict[str, Any]:
        """Return the report. A refusal of values wins."""
        report: dict[str, Any] = {**self._said, "hasCheck": True}
        if not is_checked:
            report["onlyForks"] = True
        if is_checked and report["state"] == "healthy":
            if self._state.warning:
                report["checkFailure"] = self._state.warning
            if self._state.phase is Phase.SICK:
                report.update(state="refused", sick=True, reason=_SICK_PREFIX + self._state.failure)
            elif self._state.phase is not Phase.WELL:
                report.update(state="trying")
        state, revision = report["state"], report["revision"]
        if state == "healthy":
            self._running = {"running": revision, "runningHeld": report["held"]}
            self._failed = None
        elif state == "refused":
            self._failed = self._failed or revision
        return {**report, "running": 0, "runningHeld": [], **self._running, "failed": self._failed}
