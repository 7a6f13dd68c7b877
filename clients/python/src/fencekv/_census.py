"""Which cluster may grant locks. client/census.go has the same rules."""

import math
import queue
import time
from collections import Counter
from functools import partial

from . import _cancel, _clock, _fork
from ._errors import UnavailableError
from ._nodes import Nodes
from ._transport import Endpoint

_LIMIT = 2  # for silent endpoints
_RECOUNT_AFTER = 60  # if only one node has responded
_POLL = 0.05


class Census:
    """Asks all endpoints for their store. Threads take turns that lapse, as for a login."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._chosen = "", -math.inf  # a store, and until when it needs no new count
        self._busy_until = -math.inf

    def choose_cluster(self, deadline: float) -> None:
        """Move the client to the cluster that most of its endpoints belong to."""
        turn = time.monotonic() + min(_LIMIT, (deadline - _clock.now()) / 2)
        while self._is_due() and time.monotonic() < min(self._busy_until, turn):
            _cancel.sleep(_POLL)
        if not self._is_due():
            return
        limit = min(_LIMIT, (deadline - _clock.now()) / 2)
        self._busy_until = time.monotonic() + limit + _POLL
        try:
            (store, most), (_, second), *_ = [*self._count(limit).most_common(), ("", 0), ("", 0)]
            if most and most == second:
                raise UnavailableError(
                    "the endpoints belong to different clusters, and none has the most nodes\n"
                    "Run fencekv status, and list the nodes of one cluster only. "
                    "After a recovery, stop the old cluster's nodes."
                )
            if store and store != self._nodes.store.id:
                self._nodes.store.move_to(store)
                self._nodes.seen = None
            self._chosen = store, math.inf if most > 1 else time.monotonic() + _RECOUNT_AFTER
        finally:
            self._busy_until = -math.inf

    def _is_due(self) -> bool:
        store, until = self._chosen
        outdated = store != self._nodes.store.id or time.monotonic() >= until
        return outdated and len(self._nodes.endpoints) > 1

    def _count(self, limit: float) -> Counter[str]:
        """Count the nodes of each store, until most endpoints agree or the time is up."""
        endpoints, own = self._nodes.endpoints, self._nodes.store.id
        responses: queue.SimpleQueue[tuple[str, str]] = queue.SimpleQueue()

        def ask(endpoint: Endpoint) -> None:
            deadline = _clock.now() + limit  # each thread has its own clock
            responses.put(self._nodes.identify(endpoint, deadline))

        for endpoint in endpoints:
            try:
                _fork.thread(partial(ask, endpoint)).start()
            except RuntimeError:  # no thread starts while the program exits
                ask(endpoint)
        end = _clock.now() + limit
        votes: list[tuple[str, str]] = []
        nodes = Counter([own] if own else [])  # a node of it has served the client
        while len(votes) < len(endpoints):
            _cancel.check()
            try:
                votes.append(responses.get(timeout=_clock.announce(_POLL)))
            except queue.Empty:
                if _clock.now() >= end:
                    break
            nodes |= Counter(store for store, _ in set(votes) if store)
            addresses = Counter(store for store, _ in votes if nodes[store] > 1)
            if 2 * max(addresses.values(), default=0) > len(endpoints):
                break
        return nodes
