"""The brake for registrations that are not listed. client/internal/turns has the reasons."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

_MIN_TURNS, _MAX_TURNS = 2, 128


class Turns:
    """A fault leaves only a few turns, and each response of the store adds one.

    The mutex is safe, because only the registrations' threads of one process use it.
    """

    def __init__(self) -> None:
        self._mutex = threading.Lock()  # guards the fields below
        self._limit = _MIN_TURNS
        self._running: set[object] = set()
        self._waiting: dict[object, Callable[[], None]] = {}  # in the order of arrival

    @contextmanager
    def join(self, wake: Callable[[], None]) -> Iterator[Callable[[], bool]]:
        """Queue up, and yield a function that reports whether the turn has come."""
        place = object()
        with self._mutex:
            self._waiting[place] = wake
            self._start_next()
        try:
            yield lambda: place in self._running
        finally:
            with self._mutex:
                self._waiting.pop(place, None)
                self._running.discard(place)
                self._start_next()

    def record(self, responded: bool) -> None:
        with self._mutex:
            self._limit = min(self._limit + 1, _MAX_TURNS) if responded else _MIN_TURNS
            self._start_next()

    def _start_next(self) -> None:
        while self._waiting and len(self._running) < self._limit:
            place = next(iter(self._waiting))
            self._running.add(place)
            self._waiting.pop(place)()
