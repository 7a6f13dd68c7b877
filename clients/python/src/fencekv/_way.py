"""Decides whether a connection is opened, kept or retired. client/DESIGN.md has the reasons."""

import enum
import math
import ssl
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from . import _cancel, _clock
from ._call import Call, Copy, Kind
from ._failure import Skipped
from ._files import Lane
from ._names import LOOKUP_ERRORS
from ._traffic import LOSSY_FOR, QUICK_COPY_AFTER, Budget, Traffic
from ._transport import HANDSHAKE_POLL, Connection, Group, step_timeout

_PROMPT = 1  # a new connection works if a node responds so many seconds after the dial
_MAX_IDLE = 64  # connections of one group
_PATIENT_IDLE_TIMEOUT = 15  # a connection that several renewals have not needed is one too many
_MAX_HANDSHAKES = 8

# Opens a connection. It calls its argument between the dial and the handshake, which may raise.
Open = Callable[[Callable[[], None]], Connection]


class State(enum.Enum):
    """What a try finds on its way. Only the copies of a Hedge meet the last three."""

    # No connection is free, so the try opens one.
    CLOSED = enum.auto()
    # An earlier try has left a handshake. Background traffic waits for it.
    OPENING = enum.auto()
    # The try takes an idle connection.
    WORKING = enum.auto()
    # A copy is overdue, and no node has responded here since it was sent. It stays under way, and
    # the next copy opens a connection from the budget.
    SILENT = enum.auto()
    # That connection may still work promptly, so further copies are held back.
    REPLACING = enum.auto()
    # A newer connection works, and nobody waits for this copy. Its connection is closed when the
    # try times out, and that is no fault of the node.
    RETIRED = enum.auto()


class Way:
    """The connections of one process to one endpoint.

    Threads share it without a mutex, so the state is computed and never stored. A race costs at
    most another try.
    """

    def __init__(self, traffic: Traffic) -> None:
        self.copies: set[Copy] = set()  # that are under way
        self.traffic = traffic
        self._idle: dict[Group, deque[Connection]] = {}  # the oldest first
        self._handshakes: dict[ssl.SSLSocket, float] = {}  # that tries have left, with their dials
        self._responded_at = -math.inf
        self._working_dial = -math.inf  # of the newest connection that has worked promptly
        self._lossy_until = -math.inf

    def state(self, call: Call) -> State:
        if call.copy and call.copy.overtaken and not call.copy.wanted:
            return State.RETIRED
        if call.copy and self.is_silent(call.kind):
            return State.REPLACING if self._awaits_replacement(call.kind) else State.SILENT
        return self._state_of_group(call.group())

    def is_silent(self, kind: Kind) -> bool:
        since = self._responded_at
        return any(copy.kind is kind and sent >= since for copy, sent in self._overdue())

    def is_lossy(self) -> bool:
        """Report whether silence has lately meant a lost request, and not a slow node."""
        return time.monotonic() < self._lossy_until

    def admits_copy(self, kind: Kind) -> bool:
        return not self.is_silent(kind) or self._may_replace(kind)

    def connect(
        self, call: Call, tls: ssl.SSLContext | None, deadline: float, open_new: Open
    ) -> Connection:
        """Return a connection for a try. Raise Skipped if a copy may not have one now."""
        if call.copy and self.state(call) in (State.SILENT, State.REPLACING):
            return open_new(partial(self._pay, call.copy))  # so a dial that fails costs no token
        last_wait = _clock.now() + step_timeout(deadline)
        while True:
            state = self._state_of_group(call.group())
            if state is State.WORKING:
                if connection := self.take(call, tls, call.group(), "new"):
                    return connection
            elif state is State.OPENING and call.kind.awaits_handshake:
                _note_contact(call.copy)
                _cancel.sleep(min(_clock.time_until(last_wait), HANDSHAKE_POLL))
            else:
                return self._open_or_borrow(call, tls, open_new)

    def take(self, call: Call, tls: ssl.SSLContext | None, *groups: Group) -> Connection | None:
        """Return an idle connection from the first of the groups that has one."""
        for group in groups:
            try:
                while not (connection := self._idle[group].pop()).is_reusable(tls):
                    connection.close()
            except LookupError:
                continue
            connection.group = call.group()
            _note_contact(call.copy)
            return connection
        return None

    def put_back(self, connection: Connection) -> None:
        connection.set_deadline(0)
        connection.idle_since = time.monotonic()
        if (idle := self._idle.get(connection.group)) is None:
            idle = self._idle.setdefault(connection.group, deque(maxlen=_MAX_IDLE))
        idle.append(connection)

    def note_response(self, connection: Connection, copy: Copy | None) -> None:
        """Note any response of a node. A prompt one on a new connection retires the silent ones."""
        self._responded_at = time.monotonic()
        if copy and copy.kind is Kind.URGENT and _age(copy) >= QUICK_COPY_AFTER:
            self._lossy_until = -math.inf
        if self._responded_at - connection.dialed_at > _PROMPT:
            return
        self._working_dial = max(self._working_dial, connection.dialed_at)
        older = {each: sent for each, sent in self._overdue() if sent < connection.dialed_at}
        for each in older:
            each.overtaken = True
        if older:
            self._close_idle_since(max(older.values()), *self._idle.copy())
        if copy:
            # A proxy also sends some replacements to its hung node. They would drain the budget.
            self._refund(copy, *older)

    def note_success(self, copy: Copy, earlier: list[Copy]) -> None:
        """Note that a copy has won its race, while the earlier ones are still under way."""
        overtaken = [each for each in earlier if each.endpoint == copy.endpoint]
        if _age(copy) < _PROMPT:
            self._refund(*overtaken)
        if overtaken and copy.kind is Kind.URGENT and _age(copy) < QUICK_COPY_AFTER:
            self._lossy_until = time.monotonic() + LOSSY_FOR

    def note_fault(self, group: Group) -> None:
        """Make the next try look its name up, and not reuse a connection.

        Renewals and patient calls keep their connections after the failures of other calls.
        """
        for each in group, Lane.CALL, Lane.WAIT:
            self._idle.pop(each, None)

    def adopt_handshake(self, sock: ssl.SSLSocket, dialed_at: float) -> bool:
        """Report whether a handshake may outlast its try. If so, end_handshake must follow."""
        if len(self._handshakes) >= _MAX_HANDSHAKES:
            return False
        self._handshakes[sock] = dialed_at
        return True

    def check_handshake(self, sock: ssl.SSLSocket) -> None:
        """Raise OSError if the client was closed, or a newer connection works."""
        dialed_at = self._handshakes.get(sock)
        if dialed_at is None or dialed_at < self._working_dial:
            raise OSError("the connection is retired")

    def end_handshake(self, sock: ssl.SSLSocket) -> None:
        self._handshakes.pop(sock, None)

    def close_surplus(self) -> None:
        """Close what a failover or an overlap has left, because each connection costs a node."""
        self._close_idle_since(time.monotonic() - _PATIENT_IDLE_TIMEOUT, "patient", "new")

    def close(self, keep_renewal: bool) -> None:
        self._handshakes.clear()
        for group, idle in self._idle.copy().items():
            kept = 1 if keep_renewal and group in (Lane.RENEWAL, "patient") else 0
            with suppress(IndexError):
                while len(idle) > kept:
                    idle.popleft().close()

    def _state_of_group(self, group: Group) -> State:
        is_opening = bool(self._handshakes)  # first, because one may become idle at any moment
        if self._idle.get(group) or self._idle.get("new"):
            return State.WORKING
        return State.OPENING if is_opening else State.CLOSED

    def _overdue(self) -> list[tuple[Copy, float]]:
        """Return the copies that have owed a response for too long, and when each was sent."""
        now = time.monotonic()
        return [
            (copy, copy.reached_at)
            for copy in self.copies.copy()
            if copy.reached_at is not None and copy.overdue_at <= now
        ]

    def _awaits_replacement(self, kind: Kind) -> bool:
        return any(
            time.monotonic() < min(copy.reached_at + _PROMPT, copy.overdue_at)
            for copy in self.copies.copy()
            if copy.refund and copy.kind is kind and copy.reached_at is not None
        )

    def _budget_for(self, kind: Kind) -> Budget:
        if kind is Kind.URGENT and self.is_lossy() and self.traffic.allowance.has_token():
            return self.traffic.allowance
        return self.traffic.budget

    def _may_replace(self, kind: Kind) -> bool:
        return self._budget_for(kind).has_token() and not self._awaits_replacement(kind)

    def _pay(self, copy: Copy) -> None:
        if not copy.wanted or not self._may_replace(copy.kind):
            raise Skipped(copy.endpoint, "the node is slow", retry=True, received=False)
        budget = self._budget_for(copy.kind)
        budget.pay()
        copy.refund = budget.refund
        _note_contact(copy)

    def _refund(self, *copies: Copy) -> None:
        for copy in copies:
            if refund := copy.refund:
                copy.refund = None
                refund()

    def _open_or_borrow(self, call: Call, tls: ssl.SSLContext | None, open_new: Open) -> Connection:
        """While DNS fails, a first renewal takes over the connection that got the lock."""
        try:
            return open_new(partial(_note_contact, call.copy))
        except LOOKUP_ERRORS:
            if call.kind is Kind.URGENT and (connection := self.take(call, tls, *Lane)):
                return connection
            raise

    def _close_idle_since(self, moment: float, *groups: Group) -> None:
        for group in groups:
            with suppress(LookupError):
                while self._idle[group][0].idle_since <= moment:
                    self._idle[group].popleft().close()


def _age(copy: Copy) -> float:
    return math.inf if copy.reached_at is None else time.monotonic() - copy.reached_at


def _note_contact(copy: Copy | None) -> None:
    if copy:
        copy.reached_at = time.monotonic()
        copy.overtaken = False
