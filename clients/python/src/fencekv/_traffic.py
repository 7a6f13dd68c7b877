"""The brakes for background traffic. client/DESIGN.md has the rules.

Each new connection costs a node a TLS handshake. So a fleet that answers slowness with new
connections can keep a cluster down.
"""

import enum
import math
import random
import time

from ._failure import Failure
from ._transport import Endpoint

LINGER = 20  # seconds that a slow handshake or request stays under way, to save its connection

# The pace of a report, in seconds.
REPORT_TTL = 15  # it is renewed after a third of that
REPORT_COPY_AFTER = 1.5  # then one more node gets a copy
REPORT_LATE_AFTER = REPORT_TTL / 3 + REPORT_COPY_AFTER  # since a confirmed send
REPORT_UPDATE_TIMEOUT = 10  # then an update may be lost, and a new lease replaces it
REPORT_OVERTAKE_AFTER = 0.5  # the same for one that holds up a pressing report
REPORT_LAST_CHANCES = 7, 13.5  # after a confirmed send: before it is overdue, and before it expires
REPORT_FAULT_PAUSES = 0.1, 5  # the first and the longest pause after a failed put

# After a refused put. It is at most 27 s with its jitter, so a new right takes effect within 30 s.
MAX_REFUSAL_PAUSE = 18

# An endpoint is lossy after a copy has quickly overtaken an earlier one there.
LOSSY_FOR = 60
QUICK_COPY_AFTER = 0.4  # between its copies. A response that takes so long ends that state
QUICK_COPIES = 6  # for one call, and the tokens of the allowance

_FIRST_PAUSE, _MAX_PAUSE = 1, 5  # of the backoff
_STARVED_AFTER = 15  # no election takes that long
_STARVED_PAUSE = 4  # the shortest one
_TOKENS, _TOKEN_EVERY = 4, 15  # of the budget


class Traffic:
    """The brakes of one client in one process.

    Threads share them without a mutex. A race costs at most another try.
    """

    def __init__(self) -> None:
        self.backoff = Backoff()
        self.budget = Budget(_TOKENS)
        self.allowance = Budget(QUICK_COPIES)  # for lossy endpoints


class Sign(enum.Enum):
    """What a response shows about a node."""

    SERVED = enum.auto()  # it has decided on a call, even if it has refused it
    UNSERVED = enum.auto()  # it is busy, or has no leader
    ALIVE = enum.auto()  # it runs, and so has a status

    @staticmethod
    def of(path: str, status: int) -> Sign:
        if status >= 500 or status == 429:
            return Sign.UNSERVED
        return Sign.ALIVE if path == "/v1/status" else Sign.SERVED


class Backoff:
    """Paces patient tries at silent endpoints, where the last one got no response from a node.

    A client is starved once no call has been served for _STARVED_AFTER since following failed. Then
    an endpoint that responds without serving is silent too, and each pause is about as long as the
    time between two renewals.
    """

    def __init__(self) -> None:
        self.silent: dict[Endpoint, Failure] = {}
        self._tried: dict[Endpoint, float] = {}
        self._pause = 0.0
        self._paused_until = -math.inf
        self._failed_at = math.inf  # following's first failure since a call was served

    def note_silence(self, failure: Failure) -> None:
        self._note_failure()
        self._tried[failure.endpoint] = time.monotonic()
        self.silent[failure.endpoint] = failure

    def note_unserved(self, failure: Failure) -> None:
        """Note a patient try that a node has failed to serve."""
        self._note_failure()
        if self._is_starved():
            self.note_silence(failure)

    def note_response(self, endpoint: Endpoint, sign: Sign) -> None:
        """Note any response of a node, even a refusal, to a call of any kind."""
        # A node that has just returned may have an election ahead.
        if sign is Sign.SERVED or self._is_down(endpoint):
            self._failed_at = math.inf
        elif self._is_starved() and (last := self.silent.get(endpoint)):
            if sign is Sign.UNSERVED or not last.silent:  # no news
                return
        self.silent.pop(endpoint, None)

    def note_success(self) -> None:
        self._pause = 0  # the pause under way stays

    def admit(self, endpoint: Endpoint, choices: list[Endpoint]) -> bool:
        """Report whether a try may go to endpoint now. If that is silent, the next pause begins."""
        if endpoint not in self.silent:
            return True
        now = time.monotonic()
        if self._takes_no_turn(endpoint):
            if is_due := now >= self._tried[endpoint] + _STARVED_PAUSE:
                self._tried[endpoint] = now
            return is_due
        if now < self._paused_until or not self._is_next(endpoint, choices):
            return False
        self._tried[endpoint] = now
        self._pause = min(max(2 * self._pause, _FIRST_PAUSE), _MAX_PAUSE)
        span = (_STARVED_PAUSE, _MAX_PAUSE) if self._spares() else (self._pause / 2, self._pause)
        self._paused_until = now + random.SystemRandom().uniform(*span)
        return True

    def is_worth_waiting(self, endpoint: Endpoint, choices: list[Endpoint]) -> bool:
        """Report whether none of the choices would be admitted before endpoint."""
        if self._takes_no_turn(endpoint):
            return False
        return all(each in self.silent for each in choices) and self._is_next(endpoint, choices)

    def _is_next(self, endpoint: Endpoint, choices: list[Endpoint]) -> bool:
        tried = self._tried[endpoint]
        rivals = (each for each in choices if each in self.silent and not self._takes_no_turn(each))
        return all(self._tried[each] >= tried for each in rivals)

    def _note_failure(self) -> None:
        self._failed_at = min(self._failed_at, time.monotonic())

    def _is_starved(self) -> bool:
        return time.monotonic() >= self._failed_at + _STARVED_AFTER

    def _is_down(self, endpoint: Endpoint) -> bool:
        last = self.silent.get(endpoint)
        return last is not None and last.down

    def _spares(self) -> bool:
        """Report whether the client is starved, and a silent endpoint may run."""
        return self._is_starved() and not all(last.down for last in self.silent.copy().values())

    def _takes_no_turn(self, endpoint: Endpoint) -> bool:
        """A dead node takes no turn from those that run. It gets a dial about once in a pause."""
        return self._is_down(endpoint) and self._spares()


class Exemptions:
    """Says when a report skips the backoff."""

    def __init__(self) -> None:
        self.until = -math.inf  # every try does
        self.moments: list[float] = []  # at each, one try does, and it also skips its own pause

    def is_due(self) -> bool:
        return any(moment <= time.monotonic() for moment in self.moments)

    def use(self) -> bool:
        """Report whether a try that begins now is exempt."""
        now = time.monotonic()
        if not self.is_due():
            return now < self.until
        self.moments = [moment for moment in self.moments if moment > now]
        return True


class Budget:
    """Tokens for connections that replace silent ones. Only a Way spends them."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._empty_at = -math.inf  # the tokens have been growing since then

    def has_token(self) -> bool:
        return time.monotonic() >= self._empty_at + _TOKEN_EVERY

    def pay(self) -> None:
        full = time.monotonic() - self._size * _TOKEN_EVERY
        self._empty_at = max(self._empty_at, full) + _TOKEN_EVERY

    def refund(self) -> None:
        self._empty_at -= _TOKEN_EVERY
