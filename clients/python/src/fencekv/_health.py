"""The rules of the health check, as in client/health.go. They read no clock and call nothing."""

import math
from enum import Enum, auto

DELAY = 1  # before the first check of new values, which a program may not use at once
INTERVAL = 5
TIMEOUT = 3
DEFAULT_WITHIN = 60

_FAILURES_TO_SICKEN = 3
_PASSES_TO_HEAL = 2
_FAILURES_TO_WARN = 3  # they need not come in a row
_REPEATS_OF_NEW_CAUSE = 3  # in a row
_MAX_NEW_CAUSES = 2  # for the same values. Rollouts read only a report's last versions


class Phase(Enum):
    """What the checks have shown about the values that a program has."""

    CHANGING = auto()  # the program starts or takes new values, and no check runs
    UNPROVEN = auto()  # it has accepted them, and no check has passed since
    WELL = auto()
    SICK = auto()


class CallState(Enum):
    """The state of the program's function."""

    NONE = auto()
    CURRENT = auto()  # it runs, and its result will count
    STALE = auto()  # it runs, but too long or for earlier values


class HealthState:
    """Call advance after each other method, and at the time that wake_at returns."""

    def __init__(self, within: float) -> None:
        self.phase = Phase.CHANGING
        self.call = CallState.NONE
        self.failure = ""  # of the last check, or the reported cause while the program is sick
        # A failure that has not made the program sick. Each report pushes an older one out of the
        # history that rollouts read, so this is set only once while UNPROVEN, and once while WELL.
        self.warning = ""
        self._failures = 0  # while WELL with these values
        self._last_result = ""
        self._repeats = 0  # checks in a row with that result
        self._new_causes = 0  # while SICK with these values
        self._within = within  # how long the phase UNPROVEN may last
        self._streak = 0  # results in a row that speak against the phase
        self._stopped = False  # a shutdown has begun, so no further check counts
        self._due = math.inf  # of the next check
        self._timeout: float | None = None  # of the open check
        self._deadline = math.inf  # of the phase UNPROVEN

    def change(self) -> None:
        """Note that the program is about to use other values."""
        self._enter(Phase.CHANGING)
        self._failures = self._repeats = self._new_causes = 0
        self._close_check()

    def accept(self, now: float) -> None:
        """Note that the program works with its values, as far as it knows."""
        if self.phase is not Phase.CHANGING:
            return
        self._enter(Phase.UNPROVEN)
        self._due, self._deadline = now + DELAY, now + self._within
        self.failure = f"no result within {self._within:g}s"

    def postpone(self, until: float) -> None:
        """Delay the first check, but leave it half of the time in which it must pass."""
        self._due = max(self._due, min(until, self._deadline - self._within / 2))

    def unreported_failures(self) -> int:
        """Return the failures since the first pass, if they are too few for a warning."""
        is_quiet = self.phase is Phase.WELL and self._failures < _FAILURES_TO_WARN
        return self._failures if is_quiet else 0

    def stop(self) -> None:
        """End the checks for good."""
        self._stopped = True
        self._close_check()

    def returned(self, failure: str) -> None:
        """Take the result of the program's function. An empty failure is a pass."""
        counts = self.call is CallState.CURRENT
        self.call = CallState.NONE
        if counts:
            self._count(failure)

    def advance(self, now: float) -> bool:
        """Handle what is due, and report whether the program's function must be called now."""
        if not self._is_checking():
            return False
        if self._timeout is not None and now >= self._timeout:
            self._count(f"no result within {TIMEOUT}s")
        if self.phase is Phase.UNPROVEN and now >= self._deadline:
            self._enter(Phase.SICK)
        if now >= self._due:
            self._due, self._timeout = now + INTERVAL, now + TIMEOUT
        # A check waits for a stale call. If that hangs, one check after another times out.
        if self._timeout is None or self.call is not CallState.NONE:
            return False
        self.call = CallState.CURRENT
        return True

    def wake_at(self) -> float:
        """Return when advance has work, or infinity."""
        if not self._is_checking():
            return math.inf
        at = self._due if self._timeout is None else self._timeout
        return min(at, self._deadline) if self.phase is Phase.UNPROVEN else at

    def _count(self, failure: str) -> None:
        """End the open check with a result."""
        self._close_check()
        passed = not failure
        self._note_cause(failure)
        if self.phase is Phase.UNPROVEN and passed:
            self._enter(Phase.WELL)
        elif self.phase is Phase.UNPROVEN:
            self.warning = self.warning or failure
        elif self.phase is Phase.WELL and not passed:
            self._failures += 1
            if self._failures == _FAILURES_TO_WARN:
                self.warning = failure
            self._extend_streak(_FAILURES_TO_SICKEN, Phase.SICK)
        elif self.phase is Phase.SICK and passed:
            self._extend_streak(_PASSES_TO_HEAL, Phase.WELL)
        else:
            self._streak = 0

    def _note_cause(self, failure: str) -> None:
        """While the program is sick, only a failure that lasts replaces the reported one."""
        self._repeats = self._repeats + 1 if failure == self._last_result else 1
        self._last_result = failure
        is_new = failure not in ("", self.failure)
        has_lasted = self._repeats >= _REPEATS_OF_NEW_CAUSE
        if self.phase is not Phase.SICK:
            self.failure = failure
        elif is_new and has_lasted and self._new_causes < _MAX_NEW_CAUSES:
            self.failure = failure
            self._new_causes += 1

    def _extend_streak(self, enough: int, then: Phase) -> None:
        self._streak += 1
        if self._streak == enough:
            self._enter(then)

    def _enter(self, phase: Phase) -> None:
        self.phase, self._streak = phase, 0
        self.warning = ""

    def _close_check(self) -> None:
        self._timeout = None
        if self.call is CallState.CURRENT:
            self.call = CallState.STALE

    def _is_checking(self) -> bool:
        return not self._stopped and self.phase is not Phase.CHANGING
