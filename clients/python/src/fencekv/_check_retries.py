"""When a Config repeats a failed check. client/DESIGN.md has the rules, which all clients share."""

import time

from ._caller import backoff
from ._offers import POLL, Offer


class CheckRetries:
    """Also says when rollouts hear of the failure. limit is retry_check_for."""

    def __init__(self, limit: float) -> None:
        self.offer: Offer | None = None  # whose check has failed
        self.first: tuple[Offer, str] | None = None  # the first refusal that is not reported yet
        self._limit = limit
        self._pauses = backoff(0.5, 30)
        self._due = 0.0
        self._deadline = 0.0  # for first

    def schedule(self, offer: Offer, reason: str, is_new: bool) -> None:
        """Plan the next check. is_new is false if the same document has failed just before."""
        if not self._limit:
            return
        now = time.monotonic()
        if is_new:
            self._pauses = backoff(0.5, 30)
        if is_new and not self.first:
            self.first = offer, reason
            self._deadline = now + self._limit
        self.offer = offer
        self._due = now + next(self._pauses)
        if now < self._deadline:
            self._due = min(self._due, self._deadline)

    def delays_refusal(self) -> bool:
        """Report whether a check has failed, and still has time to succeed."""
        return bool(self.offer and self.first) and time.monotonic() < self._deadline

    def due_offer(self) -> Offer | None:
        return self.offer if time.monotonic() >= self._due else None

    def wait(self) -> float:
        """Return how long a poll may last."""
        return min(max(self._due - time.monotonic(), 0.001), POLL) if self.offer else POLL
