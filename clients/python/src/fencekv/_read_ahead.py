"""Brings the events of a blocking watch to an event loop."""

import asyncio
import contextvars
import os
from collections import deque
from contextlib import suppress
from typing import NamedTuple

from ._jobs import Job, in_new_thread
from ._types import Event
from ._watch import Watch

_MAX_BYTES = 1 << 20  # that one thread reads, which limits the memory if the program is slow
_ENTRY_BYTES = 1024  # roughly what a change needs besides its value


class Step(NamedTuple):
    """The result of one read, and where the watch stood after it."""

    result: Event | BaseException | None  # None after close
    revision: int
    store_id: str
    is_last: bool  # of its thread


class ReadAhead:
    """One thread reads many events, because starting it costs twenty times as much as an event.

    The next thread starts when the program has taken all events of the previous one.
    """

    def __init__(self, watch: Watch) -> None:
        self.watch = watch
        self.pid = os.getpid()
        self._steps: deque[Step] = deque()
        self._waiting: deque[Job[None]] = deque(maxlen=1)  # unlike a field, it has an atomic pop
        self._needs_thread = True

    async def take(self) -> Step:
        """Return the next step. A cancellation loses none."""
        if self._needs_thread:
            context = contextvars.copy_context()
            in_new_thread(lambda: context.run(self._read))
            self._needs_thread = False
        if self._steps:
            await asyncio.sleep(0)  # a backlog must not hold up the other tasks
        while not self._steps:
            arrival = Job[None]()
            self._waiting.append(arrival)
            if not self._steps:  # the thread may have missed this waiter
                await arrival.result()
        step = self._steps.popleft()
        self._needs_thread = step.is_last
        return step

    def _read(self) -> None:
        size, is_last = 0, False
        while not is_last:
            result: Event | BaseException | None
            try:
                result = next(self.watch, None)
            except BaseException as error:
                result = error
            if isinstance(result, Event):
                size += sum(_ENTRY_BYTES + len(entry.value) for entry in result.changes)
            is_last = size >= _MAX_BYTES or not isinstance(result, Event)
            self._steps.append(Step(result, self.watch.revision, self.watch.store_id, is_last))
            with suppress(IndexError):
                self._waiting.pop().future.set_result(None)
