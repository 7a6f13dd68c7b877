"""Which store a client belongs to. client/DESIGN.md gives the reasons for the rules."""

from collections.abc import Callable

from ._transport import Endpoint


class OwnStore:
    """Keeps a client with the first store that serves it, until that is replaced.

    Threads share it without a mutex. Each change is one operation on a set or a dict.
    """

    def __init__(self) -> None:
        self.id = ""  # empty until a node that names its store has served the client
        self.confirmed: set[Endpoint] = set()  # have answered for it, and not failed since
        self._served: set[Endpoint] = set()  # have answered for it at some time
        # Those that were asked in vain since it last answered, with the store that they named.
        self._missing: dict[Endpoint, str] = {}

    def mark_faulty(self, endpoint: Endpoint) -> None:
        self.confirmed.discard(endpoint)
        self._missing.setdefault(endpoint, "")

    def accepts(self, endpoint: Endpoint, named: str, listed: Callable[[], list[Endpoint]]) -> bool:
        """Report whether a node that has named a store may serve the client."""
        if self.id and named and named != self.id:
            self._missing[endpoint] = named
            if not self._is_replaced_by(named, listed()):
                return False
            self.move_to(named)
        if named == self.id:
            if self._missing:
                missing, self._missing = self._missing.copy(), {}
                self._served.difference_update([e for e, other in missing.items() if other])
            self.confirmed.add(endpoint)
            self._served.add(endpoint)
        return True

    def move_to(self, store: str) -> None:
        self.id, self.confirmed, self._served, self._missing = store, set(), set(), {}

    def learn(self, endpoint: Endpoint, named: str) -> None:
        """Note that a node has served a call."""
        if named and not self.id:
            self.id, self._missing = named, {}
            self.confirmed, self._served = {endpoint}, {endpoint}

    def _is_replaced_by(self, other: str, listed: list[Endpoint]) -> bool:
        missing = self._missing.copy()
        if not all(endpoint in missing for endpoint in listed):
            return False
        votes = [endpoint for endpoint in listed if missing[endpoint] == other]
        return 2 * len(votes) > len(listed) or not self._served.isdisjoint(votes)
