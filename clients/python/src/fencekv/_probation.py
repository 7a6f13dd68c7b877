"""Delays the pass of a canary that has no health check, as in client/report_probation.go."""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import Any

from . import _fork
from ._health import DELAY


class Probation:
    """Takes the place of a HealthCheck, and passes each report to publish, which must not wait.

    A canary's first healthy report releases its values to all other instances. So it comes a second
    late, and a value that kills the process at once never gets one.
    """

    def __init__(self, publish: Callable[[dict[str, Any]], None]) -> None:
        self._publish = publish
        # What an orderly exit must leave in the store. A signal handler may read it.
        self.last_report: dict[str, Any] | None = None

        self._mutex = threading.Lock()  # guards the fields below
        self._ends_at: float | None = None  # None once the pass is reported, or no longer owed
        self._said: dict[str, Any] = {}
        self._accepted = 0  # how often the program has accepted values
        self._store = ""
        self._running: dict[str, Any] = {}  # those fields of the last healthy report
        self._failed: int | None = None  # the first revision refused since then

    def tell(self, said: dict[str, Any], store: str, is_canary: bool) -> None:
        """Take what the program says about its values."""
        with self._mutex:
            if store != self._store:  # the revisions of another store mean nothing
                self._store, self._running, self._failed = store, {}, None
                self._ends_at = None
            accepts = said["state"] == "healthy" and self._said.get("state") != "healthy"
            self._said = said
            self._accepted += accepts
            if said["state"] == "refused":
                self._ends_at = None
            elif accepts and not is_canary:
                self._ends_at = None
            elif accepts and self._ends_at is None:  # or a busy prefix would never pass
                self._begin()
            is_awaited = is_canary or self._ends_at is not None
            # A short job passes with its first values. After a change, those may cause the exit.
            may_pass = is_awaited and self._accepted == 1 and said["state"] == "healthy"
            self.last_report = said if may_pass else None
            self._publish(self._compose())

    def _begin(self) -> None:
        ends_at = time.monotonic() + DELAY
        timer = _fork.thread(lambda: self._publish_at(ends_at), "fencekv probation")
        with suppress(RuntimeError):  # without a thread, nothing would report the pass later
            # Python can give a thread its starter's context, which may be a request's.
            Context().run(timer.start)
            self._ends_at = ends_at

    def _publish_at(self, moment: float) -> None:
        while (left := moment - time.monotonic()) > 0:
            time.sleep(left)
            _fork.halt_if_inherited()
        with self._mutex:
            self._publish(self._compose())

    def _compose(self) -> dict[str, Any]:
        report = dict(self._said)
        lasts = self._ends_at is not None and time.monotonic() < self._ends_at
        if report["state"] == "healthy" and lasts:
            report["state"] = "trying"
        if report["state"] == "healthy":
            self._running = {"running": report["revision"], "runningHeld": report["held"]}
            self._ends_at = self._failed = None
        self._failed = self._failed or report.get("failed")
        return {**report, "running": 0, "runningHeld": [], **self._running, "failed": self._failed}
