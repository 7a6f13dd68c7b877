"""What a consumer tells rollouts about itself."""

import json
import secrets
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

from ._call import Call
from ._health_check import HealthCheck
from ._probation import Probation
from ._report_key import Report, ReportKey

_MAX_FIELDS = 5  # in a reason

# Farewells. Without one, a consumer counts as crashed, but that may have been a deployment.
STOPPED = "the consumer has stopped"
FAILED = "the consumer has failed"


class Reporter:
    """Keeps the newest report in a registered key. put builds the call that stores a value.

    One thread sends. Any thread or signal handler may close, or end the silence.
    """

    def __init__(
        self,
        prefixes: list[str],
        name: str,
        put: Callable[[str, str], Call],
        register: Callable[[str, Report], ReportKey],
    ) -> None:
        self.key = f"rollouts/{prefixes[-1]}@consumers/{secrets.token_hex(16)}"
        for prefix in prefixes:
            if not prefix.endswith("/") or self.key.startswith(prefix):
                raise ValueError(
                    f"a follower of {prefix!r} can't report\nPass a prefix such as app/."
                )
        self.prefixes = prefixes
        self._put = put
        self._register = register
        self._registration: ReportKey | None = None
        self._farewell: str | None = None  # set by the first close
        self._silence: list[None] = []  # unlike a flag, it has an atomic pop
        self._mutex = threading.Lock()  # guards the next three. Only send and end_silence take it
        self._said: dict[str, object] = {"name": name, "prefixes": prefixes, "stages": True}
        self._said.update(startedMs=_now_ms(), running=0)
        self._store = ""
        self._is_canary = False
        self._check: HealthCheck | None = None
        self._probation = Probation(self._publish)  # unused with a check
        self._published: dict[str, object] = {}  # the mutex of the check or the probation guards it

    def add_check(
        self, health: Callable[[], object], within: float, only_forks: Callable[[], bool] = bool
    ) -> None:
        """Give the consumer a health check, before the first send."""
        self._check = HealthCheck(health, within, only_forks, self._publish)

    def keep_silent(self) -> None:
        """Only remember what is sent, and run no health check. Call this before the first send."""
        self._silence.append(None)

    def is_silent(self) -> bool:
        return bool(self._silence)

    def end_silence(self) -> None:
        """Report the last state and all later ones. This doesn't wait for the store."""
        try:
            self._silence.pop()
        except IndexError:  # it was not silent, or another thread or a signal handler was faster
            return
        with self._mutex:
            if not self._registration:  # send may have been faster
                self._said = {**self._said, "startedMs": _now_ms()}
            if "state" in self._said and self._farewell is None:
                self._pass_on()
        self._remove_if_closed()

    def send(
        self,
        state: str,
        store: str,
        revision: int,
        held: list[int],
        is_canary: bool,
        **fields: object,
    ) -> None:
        """Wait a moment for the store unless all is well, so that a crash counts against revision.

        The fields stay in later reports, apart from the reason.
        """
        with self._mutex:
            said: dict[str, object] = {**self._said, "reason": "", **fields}
            said.update(state=state, revision=revision, held=held)
            if state == "healthy":
                said.update(running=revision, runningHeld=held)
            if said == self._said or self._farewell is not None:
                return
            self._said, self._store, self._is_canary = said, store, is_canary
            if self.is_silent():
                return
            is_first = not self._registration
            self._pass_on()
        if is_first:
            self._remove_if_closed()
        if state != "healthy":
            self.await_put()

    def await_put(self) -> None:
        """Wait a moment until the store has the newest report."""
        if self._registration:
            self._registration.await_put()

    def is_refusing_all(self) -> bool:
        """Report whether the consumer refuses its keys, and has never worked with others."""
        return self._said.get("state") == "refused" and "runningHeld" not in self._said

    def is_held_back(self) -> bool:
        """Report whether the consumer's keys lack a change."""
        return bool(self._said.get("held"))

    def stop_checks(self) -> None:
        if self._check:
            self._check.stop()

    def close(self, farewell: str) -> None:
        """Remove the report. The first call decides whether rollouts see a crash."""
        if self._farewell is None:
            self._farewell = farewell
        self.stop_checks()
        self._remove_if_closed()

    def _pass_on(self) -> None:
        if self._check:
            self._check.tell(self._said, self._store)
        else:
            self._probation.tell(self._said, self._store, self._is_canary)

    def _publish(self, report: dict[str, object]) -> None:
        if report == self._published or self._farewell is not None:
            return
        self._published = report
        newest = self._encode(report)
        if self._registration:
            self._registration.replace(newest)
        else:
            self._registration = self._register(self.key, newest)

    def _encode(self, report: dict[str, object]) -> Report:
        present = {name: value for name, value in report.items() if value not in (None, "", [])}
        text = json.dumps(present)
        return Report(text.encode(), self._put(self.key, text), report["state"] != "healthy")

    def _remove_if_closed(self) -> None:
        if self._registration and self._farewell is not None:
            last = self._last_report() if self._farewell == STOPPED else None
            self._registration.leave(self._farewell, self._encode(last) if last else None)

    def _last_report(self) -> dict[str, object] | None:
        """Return what rollouts lack at an orderly stop: a short job's pass, or failed checks."""
        if not self._check:
            return self._probation.last_report
        failures, report = self._check.unreported_failures(), self._published
        if failures and report.get("state") == "healthy":
            return {**report, "failedChecks": failures}
        return None


def _now_ms() -> int:
    return int(time.time() * 1000)


class CheckReturnedFalse(ValueError):
    """Refuses a document for a check that has raised nothing itself."""


def reason_for(error: BaseException, list_keys: Callable[[], Iterable[str]] = list) -> str:
    """Describe a refusal without the exception's text, which may quote a secret.

    list_keys returns the names of the document's keys, such as db/port.
    """
    if isinstance(error, CheckReturnedFalse):
        return "the program's check has returned False"
    paths = _failed_paths(error)
    keys = [key + "/" for key in list_keys()] if any(len(path) > 1 for path in paths) else []
    fields = list(dict.fromkeys(_field_name(path, keys) for path in paths[:_MAX_FIELDS]))
    named = " for " + ", ".join(fields) if fields else ""
    more = " and more" if len(paths) > _MAX_FIELDS else ""
    return f"the program raised {type(error).__name__}{named}{more}; see its log"


def _failed_paths(error: Any) -> list[list[str]]:
    """Return the fields that an exception of pydantic, or one like it, complains about."""
    try:
        return [list(map(str, each["loc"])) for each in error.errors() if each["loc"]]
    except Exception:
        return []


def _field_name(path: list[str], keys: list[str]) -> str:
    """Cut a path where it leaves the keys, because a name inside a JSON value may be a secret."""
    for length in range(len(path), 1, -1):
        name = "/".join(path[:length]) + "/"
        if any(key.startswith(name) for key in keys):
            return ".".join(path[:length])
    return path[0]
