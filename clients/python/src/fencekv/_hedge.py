"""Calls that must get through soon, and may arrive twice. client/hedge.go has the same rules."""

from __future__ import annotations

import math
import queue
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from . import _cancel, _clock, _files
from ._caller import backoff
from ._nodes import Answer, Failure, Nodes
from ._transport import Endpoint

TICK = 0.25  # the longest sleep, because timers don't count the time of a suspend


@dataclass
class Hedge:
    """Sends copies of a call while its first try stays under way, because that may only be slow.

    1. After each twentieth of ttl, one more node gets a copy.
    2. A node whose copy has failed gets the next one after a short pause.
    3. A node that stays silent for a sixth of ttl gets another one, over a new connection.
    """

    nodes: Nodes
    ttl: float
    send: Callable[[Endpoint], Answer]  # makes one try
    is_final: Callable[[Failure], bool]
    is_wanted: Callable[[], bool]
    last: Failure | None = None

    def run(self) -> Answer | None:
        """Return the first answer, or None when none is wanted any more. Raise a final Failure."""
        pauses = self._backoff()
        while self.is_wanted():
            if answer := self._race():
                _files.keep_spares()
                return answer
            if self.is_wanted():
                _cancel.sleep(next(pauses))
        return None

    def _race(self) -> Answer | None:
        """Like run, but also return None when all copies have failed."""
        ended: queue.SimpleQueue[Answer | Exception] = queue.SimpleQueue()
        due: dict[Endpoint, float] = {}  # when the nodes that have had a copy get the next one
        under_way, widen_at, pauses = 0, -math.inf, self._backoff()
        while self.is_wanted():
            endpoint, now = self._next(due, widen_at), time.monotonic()
            if (wait := due.get(endpoint, widen_at) - now) <= 0:
                if endpoint not in due:
                    widen_at = now + min(max(self.ttl / 20, 0.1), 1)
                else:
                    self.nodes.reconnect(endpoint)
                due[endpoint] = now + max(self.ttl / 6, 0.25)
                under_way += 1
                self._start(endpoint, ended)
                continue
            _cancel.check()
            try:
                result = ended.get(timeout=_clock.announce(min(wait, TICK)))
            except queue.Empty:
                continue
            if isinstance(result, Answer):
                # Later calls must not wait for a silent node.
                if len(due) > 1 and self.nodes.current in due:
                    self.nodes.current = result.endpoint
                return result
            if not isinstance(result, Failure) or self.is_final(result):
                raise result
            self.last = result
            if (under_way := under_way - 1) == 0:
                break
            due[result.endpoint] = time.monotonic() + next(pauses)
        return None

    def _next(self, due: dict[Endpoint, float], widen_at: float) -> Endpoint:
        listed, current = self.nodes.endpoints, self.nodes.current
        first = listed.index(current) if current in listed else 0
        return min([*listed[first:], *listed[:first]], key=lambda each: due.get(each, widen_at))

    def _start(self, endpoint: Endpoint, ended: queue.SimpleQueue[Answer | Exception]) -> None:
        # A copy that has lost the race continues, and so finds out whether its node is faulty.
        def run() -> None:
            try:
                ended.put(self.send(endpoint))
            except Exception as error:
                if isinstance(error, Failure) and (error.lasting or not self.is_final(error)):
                    self.nodes.switch_from(endpoint, error)
                ended.put(error)

        try:
            threading.Thread(target=run, name="fencekv", daemon=True).start()
        except RuntimeError:  # no thread starts while the program exits
            run()

    def _backoff(self) -> Iterator[float]:
        return backoff(min(self.ttl / 50, 0.1), min(self.ttl / 20, 1))
