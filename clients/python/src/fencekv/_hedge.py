"""Calls that must get through soon, and may arrive twice. client/hedge.go has the same rules."""

import math
import queue
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import ClassVar

from . import _cancel, _clock, _files, _fork, _traffic
from ._call import Answer, Copy, Kind
from ._caller import Caller, backoff
from ._failure import Failure, Skipped
from ._traffic import Exemptions
from ._transport import Endpoint

TICK = 0.25  # the longest sleep, because timers don't count the time of a suspend


@dataclass
class Hedge:
    """Sends copies of a call while its first try stays under way, because that may only be slow.

    1. After each twentieth of ttl, one more node gets a copy.
    2. A node whose copy has failed gets the next one after a short pause.
    3. A node that stays silent for a sixth of ttl gets another one, if the budget allows it.
    4. At a lossy endpoint, the first copies follow each other quickly.
    5. Until stay_until, a call waits at the node that is followed, if can_wait is true or the node
       has said that it is busy. It then has only one try at a time. Nodes favor renewals, which
       extend stay_until, so a call that is turned away waits at most until busy_until.
    """

    kind: ClassVar[Kind] = Kind.URGENT

    caller: Caller
    ttl: float
    send: Callable[[Copy], Answer]  # makes one try
    is_final: Callable[[Failure], bool]
    is_wanted: Callable[[], bool]
    last: Failure | None = None
    stay_until: Callable[[], float] = field(default=lambda: -math.inf)
    busy_until: float = math.inf
    can_wait: Callable[[], bool] = field(default=lambda: False)
    _was_turned_away: bool = False  # by a busy node, in the current race
    _received: bool = False  # a copy that has failed may have taken effect
    _under_way: list[Copy] = field(default_factory=list)
    # The results of the current race. None only wakes it.
    _ended: queue.SimpleQueue[tuple[Copy, Answer | Exception] | None] = field(
        default_factory=queue.SimpleQueue
    )

    def run(self) -> Answer | None:
        """Return the first answer, or None when none is wanted any more. Raise a final Failure."""
        pauses = self._backoff()
        while self.is_wanted():
            try:
                answer = self._race()
            finally:
                while self._under_way:
                    self._under_way.pop().wanted = False
            if answer:
                _files.keep_spares()
                return answer
            if self.is_wanted():
                self._pause(next(pauses))
        return None

    def wake(self) -> None:
        """Make run look again at what is wanted. Any thread or signal handler may call this."""
        self._ended.put(None)

    def is_in_doubt(self) -> bool:
        """Report during run whether a copy may have taken effect, or may still do so."""
        return self._received or bool(self._under_way)

    def _race(self) -> Answer | None:
        """Like run, but also return None when all copies have failed."""
        self._ended = queue.SimpleQueue()
        self._was_turned_away = False
        due: dict[Endpoint, float] = {}  # when the nodes that have had a copy get the next one
        widen_at, pauses, first = -math.inf, self._backoff(), self._first()
        tries = 0
        while self.is_wanted():
            now = time.monotonic()
            if endpoint := self._choose(self._list_due(due, widen_at, now)):
                if endpoint not in due:
                    widen_at = now + self._widen_after()
                tries += 1
                due[endpoint] = now + self._overdue_after(endpoint, tries)
                self._start(Copy(endpoint, self.kind, max(due[endpoint], self._held_until(due))))
                continue
            _cancel.check()
            times = widen_at, self._held_until(due), *due.values()
            wait = min([TICK, *(at - now for at in times if at > now)])
            if not (ended := self._await_result(wait)):
                continue
            copy, result = ended
            if isinstance(result, Answer):
                earlier = self._under_way[: self._under_way.index(copy)]
                self.caller.nodes.pool.way(copy.endpoint).note_success(copy, earlier)
                if list(due) != [first]:  # later calls must not wait for a silent node
                    self._move_to(result.endpoint, first, set(due))
                return result
            if not isinstance(result, Failure) or self.is_final(result):
                raise result
            self.last = result
            self._received |= result.received
            self._under_way.remove(copy)
            retry_at = time.monotonic() + next(pauses)
            if self._waits_out(result):
                self._was_turned_away = True
                retry_at = min(retry_at + result.pause, self._busy_stay_until())
            elif not self._under_way:
                break
            due[result.endpoint] = retry_at
        return None

    def _await_result(self, seconds: float) -> tuple[Copy, Answer | Exception] | None:
        result = None
        with suppress(queue.Empty):
            result = self._ended.get(timeout=_clock.announce(seconds))
        _fork.halt_if_inherited()
        return result

    def _list_due(self, due: dict[Endpoint, float], widen_at: float, now: float) -> list[Endpoint]:
        """Return the nodes whose time for a copy has come, the most overdue one first."""
        if now < self._held_until(due):
            home = next(iter(due))
            return [home] if due[home] <= now and not self._has_copy(home) else []
        listed, first = self.caller.nodes.endpoints, self._first()
        index = listed.index(first) if first in listed else 0
        times = {each: due.get(each, widen_at) for each in [*listed[index:], *listed[:index]]}
        return sorted((each for each in times if times[each] <= now), key=times.__getitem__)

    def _held_until(self, due: dict[Endpoint, float]) -> float:
        """Return until when a race gets no further copies. That ends if the consumer moves."""
        if next(iter(due), None) != self.caller.nodes.home:
            return -math.inf
        if self._was_turned_away:
            return self._busy_stay_until()
        return self.stay_until() if self.can_wait() else -math.inf

    def _busy_stay_until(self) -> float:
        return min(self.stay_until(), self.busy_until)

    def _stays_at(self, endpoint: Endpoint) -> bool:
        return endpoint == self.caller.nodes.home and time.monotonic() < self.stay_until()

    def _waits_out(self, failure: Failure) -> bool:
        has_time = time.monotonic() < self.busy_until
        return has_time and failure.is_busy() and self._stays_at(failure.endpoint)

    def _has_copy(self, endpoint: Endpoint) -> bool:
        return any(copy.endpoint == endpoint for copy in self._under_way)

    def _is_fault(self, copy: Copy, failure: Failure) -> bool:
        if self._waits_out(failure) or self.caller.nodes.is_abandoned_report(copy):
            return False
        return failure.lasting or not self.is_final(failure)

    def _start(self, copy: Copy) -> None:
        ended = self._ended
        nodes = self.caller.nodes
        way = nodes.pool.way(copy.endpoint)

        # A copy that has lost the race continues, and so finds out whether its node is faulty.
        def run() -> None:
            result: Answer | Exception
            try:
                result = self.send(copy)
            except Skipped as error:
                result = error
            except Exception as error:
                if isinstance(error, Failure) and self._is_fault(copy, error):
                    nodes.switch_from(copy.endpoint, error)
                result = error
            way.copies.discard(copy)
            ended.put((copy, result))

        _fork.halt_if_inherited()
        self._under_way.append(copy)
        way.copies.add(copy)
        try:
            _fork.thread(run).start()
        except RuntimeError:  # no thread starts while the program exits
            run()

    # PatientHedge differs in the methods below.

    def _first(self) -> Endpoint:
        return self.caller.nodes.current

    def _move_to(self, endpoint: Endpoint, first: Endpoint, asked: set[Endpoint]) -> None:
        if self.caller.nodes.current in {first, *asked}:
            self.caller.nodes.current = endpoint

    def _choose(self, due: list[Endpoint]) -> Endpoint | None:
        for endpoint in due:
            if self.caller.nodes.pool.way(endpoint).admits_copy(self.kind):
                return endpoint
        return None

    def _widen_after(self) -> float:
        return min(max(self.ttl / 20, 0.1), 1)

    def _overdue_after(self, endpoint: Endpoint, tries: int) -> float:
        seconds = max(self.ttl / 6, 0.25)
        if tries <= _traffic.QUICK_COPIES and self.caller.nodes.pool.way(endpoint).is_lossy():
            seconds = min(seconds, _traffic.QUICK_COPY_AFTER)
        return min(seconds, self.caller.try_timeout)

    def _backoff(self) -> Iterator[float]:
        return backoff(min(self.ttl / 50, 0.1), min(self.ttl / 20, 1))

    def _pause(self, seconds: float) -> None:
        _cancel.sleep(seconds)


@dataclass
class PatientHedge(Hedge):
    """A Hedge for reports. It begins at the node that is being followed, and obeys the backoff.

    A silent node gets no second copy, unless it is the only one, and so may be a load balancer.
    """

    kind: ClassVar[Kind] = Kind.PATIENT

    exemptions: Exemptions = field(default_factory=Exemptions)
    pauses: tuple[float, float] | None = None  # the first and the longest, if not the usual ones

    def _list_due(self, due: dict[Endpoint, float], widen_at: float, now: float) -> list[Endpoint]:
        if self.exemptions.is_due():
            busy = {copy.endpoint for copy in self._under_way}
            due = {each: at if each in busy else min(at, now) for each, at in due.items()}
        return super()._list_due(due, widen_at, now)

    def _first(self) -> Endpoint:
        return self.caller.nodes.home

    def _move_to(self, endpoint: Endpoint, first: Endpoint, asked: set[Endpoint]) -> None:
        nodes = self.caller.nodes
        # A node that was skipped because it owed a response may have sent that meanwhile.
        if nodes.home in asked or nodes.pool.way(nodes.home).is_silent(self.kind):
            nodes.home = endpoint

    def _choose(self, due: list[Endpoint]) -> Endpoint | None:
        traffic = self.caller.nodes.traffic
        choices = [endpoint for endpoint in due if self._may_get_copy(endpoint)]
        if choices and self.exemptions.use():
            return choices[0]
        for endpoint in choices:
            if traffic.backoff.admit(endpoint, choices):
                return endpoint
        return None

    def _may_get_copy(self, endpoint: Endpoint) -> bool:
        way = self.caller.nodes.pool.way(endpoint)
        if len(self.caller.nodes.endpoints) == 1:
            return way.admits_copy(self.kind)
        if self._has_copy(endpoint):
            return False
        if self._stays_at(endpoint):
            return way.admits_copy(self.kind)
        return not way.is_silent(self.kind)

    def _widen_after(self) -> float:
        return _traffic.REPORT_COPY_AFTER

    def _overdue_after(self, endpoint: Endpoint, tries: int) -> float:
        return _traffic.REPORT_COPY_AFTER

    def _backoff(self) -> Iterator[float]:
        return backoff(*self.pauses) if self.pauses else super()._backoff()

    def _pause(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while self.is_wanted() and not self.exemptions.is_due():
            if (left := end - time.monotonic()) <= 0:
                return
            self._await_result(min(left, TICK))  # only a wake ends this early
