"""When a call or a watch gives up on its endpoints."""

from __future__ import annotations

from ._nodes import Failure
from ._transport import Endpoint


class Failover:
    """Follows the failed tries. In each round, every endpoint is tried once."""

    def __init__(self) -> None:
        self._round: dict[Endpoint, Failure] = {}
        # These explain more than the silence of the other endpoints.
        self.report: Failure | None = None  # of the last node that can't serve at the moment
        self.fault: Failure | None = None  # the lasting one that says most

    def add(self, endpoint: Endpoint, failure: Failure) -> None:
        self._round[endpoint] = failure
        if failure.lasting:
            self.fault = max(failure, self.fault or failure, key=_weight)
        elif failure.code:
            self.report = failure

    def left(self, endpoints: list[Endpoint]) -> int:
        """Return how many of endpoints have not had their turn."""
        return sum(endpoint not in self._round for endpoint in endpoints)

    def end_round(self) -> Failure | None:
        """Begin the next round, and return the fault if that is of no use.

        A refused credential counts even if some nodes are down. Each further try would be a guess.
        """
        passing = [failure for failure in self._round.values() if not failure.lasting]
        self._round = {}
        refused = self.fault and self.fault.code == "unauthenticated"
        if not passing or refused and not any(failure.code for failure in passing):
            return self.fault
        return None


def _weight(failure: Failure) -> int:
    return bool(failure.code) + (failure.code == "unauthenticated")
