"""The lease of a report. A thread renews it, so that no put can make a renewal late."""

import queue
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from . import _clock, _fork
from ._call import Answer
from ._caller import Caller
from ._failure import Failure
from ._hedge import TICK, Hedge, PatientHedge
from ._lease import send_renewal
from ._register import is_refusal
from ._traffic import REPORT_LAST_CHANCES, REPORT_LATE_AFTER, REPORT_TTL


class ReportLease:
    """The thread calls on_news after each renewal and at its end, and on_wait during a renewal."""

    def __init__(
        self,
        caller: Caller,
        key: str,
        granted: Answer,
        on_news: Callable[[], None],
        on_wait: Callable[[float, Hedge], None],
    ) -> None:
        grant = granted.json()
        self.token: int | None = grant.get("token")
        self.is_kept = True  # its renewals continue
        self.is_lost = False  # the store has said that it is over
        self._caller = caller
        self._send = partial(send_renewal, caller, key, grant["leaseId"])
        self._on_news = on_news
        self._on_wait = on_wait
        self._confirmed = granted
        self._wake: queue.SimpleQueue[None] = queue.SimpleQueue()

    def start(self) -> None:
        with suppress(RuntimeError):  # no thread starts while the program exits
            _fork.thread(self._run, "fencekv report").start()

    def stop(self) -> None:
        """End the renewals. Any thread or signal handler may call this."""
        self.is_kept = False
        self._wake.put(None)

    def late_at(self) -> float:
        """Return when another node gets a copy of the next renewal."""
        return self._confirmed.sent.monotonic + REPORT_LATE_AFTER

    def is_punctual(self) -> bool:
        return self.is_kept and self._confirmed.sent.elapsed() < REPORT_LATE_AFTER

    def _run(self) -> None:
        try:
            while self._await_renewal() and (answer := self._renew()):
                self._confirmed = answer
                self._on_news()
        except Failure as failure:
            self.is_lost = failure.code == "not_holder"
        finally:
            if self.is_kept:
                self.is_kept = False
                self._on_news()

    def _await_renewal(self) -> bool:
        while self.is_kept and (left := REPORT_TTL / 3 - self._confirmed.sent.elapsed()) > 0:
            with suppress(queue.Empty):
                self._wake.get(timeout=min(left, TICK))
            _fork.halt_if_inherited()
        return self.is_kept

    def _renew(self) -> Answer | None:
        """Return None once the lease has expired, or after stop."""
        began = _clock.now()
        sent = self._confirmed.sent
        length: float = self._confirmed.json()["remainingMs"] / 1000

        def is_wanted() -> bool:
            if self.is_kept:
                self._on_wait(began, hedge)
            return self.is_kept and sent.elapsed() < length

        hedge = PatientHedge(self._caller, REPORT_TTL, self._send, is_refusal, is_wanted)
        hedge.exemptions.moments = [sent.monotonic + after for after in REPORT_LAST_CHANCES]
        hedge.stay_until = self.late_at
        return hedge.run()
