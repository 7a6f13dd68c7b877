"""The key that holds a consumer's report."""

import math
import queue
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from . import _cancel, _clock, _fork, _traffic
from ._call import Answer, Call
from ._caller import Caller, new_request
from ._errors import Error, RefusedError
from ._failure import Failure
from ._files import Lane
from ._hedge import TICK, PatientHedge
from ._register import Registration, Send, is_refusal
from ._report_lease import ReportLease
from ._turns import Turns

_PUT_TIMEOUT = 3  # for so long, a consumer waits for the put of a pressing report

_UNSEEN = (
    "rollouts can't see this program, so they won't notice if it refuses a change or crashes. "
    "The cluster refuses its status report"
)


class Report(NamedTuple):
    body: bytes
    put: Call  # stores it with a new lease
    pressing: bool  # a rollout must get it even if the consumer crashes next


class ReportKey(Registration):
    """A registration whose value changes, and whose traffic is patient.

    An update stores a value under the lease that the key has. Unless that succeeds, a put takes a
    new lease. That fences a late copy of the update only if the put changes the stored value,
    because the key otherwise keeps its token.
    """

    _max_horizon = _traffic.REPORT_TTL
    _refusal_pauses = _traffic.MAX_REFUSAL_PAUSE, _traffic.MAX_REFUSAL_PAUSE

    def __init__(
        self,
        caller: Caller,
        key: str,
        report: Report,
        on_error: Callable[[Error], object] | None,
    ) -> None:
        self._farewell = ""  # if set, the key is deleted with this reason
        self._last: Report | None = None  # must be stored before that
        self._newest = report
        self._lease: ReportLease | None = None
        self._hedge: PatientHedge | None = None  # the latest one
        self._waiter: queue.SimpleQueue[None] | None = None  # wakes await_put
        self._exemptions = _traffic.Exemptions()
        if report.pressing:
            self._exemptions.until = time.monotonic() + _PUT_TIMEOUT
        super().__init__(caller, Turns(), key, report.put, _traffic.REPORT_TTL, on_error)

    def replace(self, report: Report) -> None:
        now = time.monotonic()
        if report.pressing:
            self._exemptions.until = max(self._exemptions.until, now + _PUT_TIMEOUT)
        self._exemptions.moments = [now]
        self._put = report.put
        self._newest = report
        self._wake_thread()

    def await_put(self) -> None:
        """Wait a moment until the newest value is stored, unless there is trouble."""
        end = time.monotonic() + _PUT_TIMEOUT
        waiter: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._waiter = waiter
        while self._is_open() and self._stored is not self._put and not self._reported:
            if (left := end - time.monotonic()) <= 0:
                break
            with suppress(queue.Empty):
                waiter.get(timeout=_clock.announce(min(left, TICK)))
            _fork.halt_if_inherited()
            _cancel.check()
        self._waiter = None

    def leave(self, farewell: str, last: Report | None) -> None:
        """Like close, but first store a last report, and delete the key with a reason, if given."""
        self._farewell, self._last = farewell, last
        self._exemptions.until = math.inf
        self._exemptions.moments = [time.monotonic()]
        self.close()

    def _wake_thread(self) -> None:
        super()._wake_thread()
        if hedge := self._hedge:
            hedge.wake()
        self._wake_waiter()

    def _wake_waiter(self) -> None:
        if (waiter := self._waiter) is not None:
            waiter.put(None)

    def _run(self) -> None:
        try:
            super()._run()
        finally:
            self._drop_lease()

    def _put_key(self) -> bool:
        try:
            return super()._put_key()
        finally:
            self._drop_lease()  # only now, because the put may be slow

    def _drop_lease(self) -> None:
        if self._lease:
            self._lease.stop()
        self._lease = None

    def _keep_renewing(self) -> None:
        """Send updates. Return when the key needs a new lease, or after close."""
        assert self._granted
        self._lease = lease = ReportLease(
            self._caller, self.key, self._granted, self._note_news, self._report_outage
        )
        lease.start()
        while self._is_open() and lease.is_kept:
            report = self._newest
            is_being_replaced = report.put is not self._put
            if is_being_replaced or report.put is self._stored:
                self._wake_waiter()
                with suppress(queue.Empty):
                    self._wake.get(timeout=_traffic.REPORT_TTL)
                _fork.halt_if_inherited()
            elif lease.is_punctual() and self._update(lease, report):
                self._reported = ""
                self._stored = report.put
            else:
                break
        if lease.is_lost:
            self._granted = None

    def _note_news(self) -> None:
        if (lease := self._lease) and lease.is_kept:  # it was renewed
            self._reported = ""
            if self._is_current():
                return
            self._exemptions.moments = [time.monotonic()]
        self._wake_thread()

    def _update(self, lease: ReportLease, report: Report) -> bool:
        # Without If-Match, an expired token would create a lasting key below cluster level 3.
        headers = {"Fence-Token": lease.token, "If-Match": "*", "Content-Type": "application/json"}
        put = Call("PUT", "/v1/kv/" + self.key, {}, headers, report.body, new_request())
        put.lane = Lane.RENEWAL
        began = _clock.now()

        def is_wanted() -> bool:
            limit: float = _traffic.REPORT_UPDATE_TIMEOUT
            if report.pressing:
                self._report_outage(began, hedge)
            elif self._newest.pressing:
                limit = _traffic.REPORT_OVERTAKE_AFTER
            return self._has_time() and lease.is_kept and _clock.now() - began < limit

        hedge = self._new_put_hedge(partial(self._caller.send_once, put), is_wanted)
        hedge.can_wait = lambda: not report.pressing
        stay = _traffic.REPORT_COPY_AFTER if report.pressing else _traffic.REPORT_LATE_AFTER
        hedge.busy_until = time.monotonic() + stay
        with suppress(Failure):
            return hedge.run() is not None
        return False

    def _describe_effect(self, error: Error) -> str:
        if isinstance(error, RefusedError):
            return _UNSEEN
        return "rollouts can't see this program until its status report reaches the cluster"

    def _report(self, trouble: str, error: Error) -> None:
        if self._on_error and isinstance(error, RefusedError):  # on_error gets only the exception
            error._effect = _UNSEEN + ": "
        super()._report(trouble, error)
        self._wake_waiter()

    def _remove(self, granted: Answer) -> None:
        self._drop_lease()
        if self._last:
            self._store_last(self._last)
            granted = self._granted or granted
        # The delete needs the token below cluster level 3. From then on, the token may be stale.
        for token in (granted.json().get("token"), None) if self._farewell else ():
            headers = {"Fence-Token": token, "Change-Reason": self._farewell}
            delete = Call("DELETE", "/v1/kv/" + self.key, {}, headers, request=new_request())
            if self._send_last(delete):
                break
        super()._remove(granted)

    def _store_last(self, report: Report) -> None:
        is_stored = self._stored is self._newest.put and self._newest.body == report.body
        if not is_stored:
            self.replace(report)
            with suppress(Failure):  # the key is removed in any case
                self._put_key()

    def _send_last(self, call: Call) -> Answer | None:
        send = partial(self._caller.send_once, call, harmless=True)
        with suppress(Failure):
            return self._new_hedge(send, self._has_time).run()
        return None

    def _send_put(self, send: Send, value: Call) -> Answer | None:
        began = _clock.now()

        def is_wanted() -> bool:
            self._report_outage(began, hedge)
            # A late copy of this value must not overwrite a newer one.
            return self._has_time() and (self._put is value or hedge.is_in_doubt())

        report = self._newest
        hedge = self._new_put_hedge(send, is_wanted)
        hedge.can_wait = lambda: not (report.pressing or self._newest.pressing)
        hedge.busy_until = -math.inf  # only an update waits at a node that turns it away
        return hedge.run()

    def _new_put_hedge(self, send: Send, is_wanted: Callable[[], bool]) -> PatientHedge:
        hedge = self._new_hedge(send, is_wanted)
        hedge.pauses = _traffic.REPORT_FAULT_PAUSES
        hedge.stay_until = self._stay_until
        return hedge

    def _stay_until(self) -> float:
        lease = self._lease
        return lease.late_at() if lease and self._is_open() else -math.inf

    def _new_hedge(self, send: Send, is_wanted: Callable[[], bool]) -> PatientHedge:
        self._hedge = PatientHedge(
            self._caller, self._horizon, send, is_refusal, is_wanted, exemptions=self._exemptions
        )
        return self._hedge
