"""Keeps the speed of the machine out of stories in which a call must time out at one step."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from unittest import mock

from support import in_thread, wait_for


@contextmanager
def timeouts_stopped_until(condition: Callable[[], object]) -> Iterator[None]:
    """Stop the client's clock for timeouts until the condition is true."""

    def await_condition() -> float:
        wait_for(condition)
        return time.monotonic()

    stopped_at, resumed_at = time.monotonic(), in_thread(await_condition)

    def now() -> float:
        if not resumed_at.done():
            return stopped_at
        return stopped_at + time.monotonic() - resumed_at.result()

    with mock.patch("fencekv._clock.now", now):
        yield
    resumed_at.result()
