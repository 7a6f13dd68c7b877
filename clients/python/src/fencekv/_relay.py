"""Passes messages to code that may block, such as a log whose reader hangs."""

import contextvars
import queue
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from . import _cancel, _fork

WAIT = 0.5  # seconds that a caller waits for its message
LIMIT = 1000  # messages in the queue
_STALL = 5  # seconds for one message, after which flush waits no longer
_POLL = 0.01  # seconds

_deliveries: dict[Relay, float] = {}  # when each delivery that is under way began


def time_to_stall() -> float | None:
    """Return the seconds until all deliveries under way have stalled, or None if there is none."""
    if began := _deliveries.copy().values():
        return max(max(began) + _STALL - time.monotonic(), 0)
    return None


class Relay:
    """Delivers messages in their order, in a thread that ends when none is left.

    A caller waits for its delivery, so that a working receiver gets it before the caller continues.
    Once a wait has timed out, nobody waits until the receiver has caught up. Any thread or signal
    handler may send, but a forked child needs a new Relay.
    """

    def __init__(self, on_drops: Callable[[int], None]) -> None:
        self._on_drops = on_drops  # runs in the thread, when the receiver has caught up
        self._queue: deque[tuple[Callable[[], object], queue.SimpleQueue[None]]] = deque()
        self._delivering = threading.Lock()  # nobody waits for it
        self.is_behind = False
        self._dropped = 0
        self._progress_at = time.monotonic()

    def send(self, deliver: Callable[[], object]) -> None:
        """Call deliver with the caller's context variables."""
        if len(self._queue) >= LIMIT:
            self._dropped += 1
            return
        done: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._queue.append((partial(contextvars.copy_context().run, deliver), done))
        if not self._delivering.locked():
            self._start()
        if not self.is_behind:
            try:
                done.get(timeout=WAIT)
            except queue.Empty:
                self.is_behind = True
            _fork.halt_if_inherited()

    def flush(self) -> None:
        """Wait for the queue while the receiver makes progress."""
        earliest_end = time.monotonic() + WAIT
        while self._queue or self._delivering.locked():
            if time.monotonic() > max(earliest_end, self._progress_at + _STALL):
                return
            time.sleep(_POLL)
            _fork.halt_if_inherited()

    def _start(self) -> None:
        with suppress(RuntimeError):  # no thread starts while the program exits
            _fork.thread(self._run, "fencekv messages").start()
            return
        self._run()

    def _run(self) -> None:
        # A sender that has found the lock taken relies on the look at the queue after its release.
        while self._queue and self._delivering.acquire(blocking=False):
            try:
                self._catch_up()
            finally:
                self._delivering.release()

    def _catch_up(self) -> None:
        while self._queue:
            deliver, done = self._queue.popleft()
            self._deliver(deliver)
            done.put(None)
        if dropped := self._dropped:
            self._dropped -= dropped
            self._deliver(partial(self._on_drops, dropped))
        self.is_behind = False

    def _deliver(self, deliver: Callable[[], object]) -> None:
        self._progress_at = _deliveries[self] = time.monotonic()
        try:
            deliver()
        except (SystemExit, _cancel.Cancelled):  # sys.exit, or the end of the receiver's event loop
            pass
        except Exception:  # as logging treats a handler that fails
            traceback.print_exc()
        finally:
            del _deliveries[self]
        _fork.halt_if_inherited()
