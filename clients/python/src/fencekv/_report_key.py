"""The key that holds a consumer's report."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from . import _cancel, _clock, _traffic
from ._call import Answer, Call
from ._caller import Caller, new_request
from ._errors import Error, RefusedError
from ._failure import Failure
from ._hedge import PatientHedge
from ._register import Registration, Send, is_refusal
from ._turns import Turns

_PUT_TIMEOUT = 3  # for so long, a consumer waits for the put of a pressing report

_UNSEEN = (
    "rollouts can't see this program, so they won't notice if it refuses a change or crashes. "
    "The cluster refuses its status report"
)


class ReportKey(Registration):
    """A registration whose value changes, and whose traffic is patient.

    A report is pressing if a rollout must get it even if the consumer crashes next.
    """

    _max_horizon = _traffic.REPORT_TTL
    _refusal_pauses = _traffic.MAX_REFUSAL_PAUSE, _traffic.MAX_REFUSAL_PAUSE

    def __init__(
        self,
        caller: Caller,
        key: str,
        put: Call,
        pressing: bool,
        on_error: Callable[[Error], object] | None,
    ) -> None:
        self._farewell = ""  # if set, the key is deleted with this reason
        self._hedge: PatientHedge | None = None  # the latest one
        self._exemptions = _traffic.Exemptions()
        if pressing:
            self._exemptions.until = time.monotonic() + _PUT_TIMEOUT
        super().__init__(caller, Turns(), key, put, _traffic.REPORT_TTL, on_error)

    def replace(self, put: Call, pressing: bool) -> None:
        now = time.monotonic()
        if pressing:
            self._exemptions.until = max(self._exemptions.until, now + _PUT_TIMEOUT)
        self._exemptions.moments = [now, *(at for at in self._exemptions.moments if at > now)]
        self._put = put
        self._wake_thread()

    def await_put(self) -> None:
        """Wait a moment until the newest value is stored, unless there is trouble."""
        end = time.monotonic() + _PUT_TIMEOUT
        while self._stored is not self._put and not self._reported and time.monotonic() < end:
            if not self._is_open():
                return
            _cancel.sleep(0.01)

    def leave(self, farewell: str) -> None:
        """Like close, but first delete the key with a reason, unless that is empty."""
        self._farewell = farewell
        self._exemptions.until = math.inf
        self._exemptions.moments = [time.monotonic()]
        self.close()

    def _wake_thread(self) -> None:
        super()._wake_thread()
        if hedge := self._hedge:
            hedge.wake()

    def _describe_effect(self, error: Error) -> str:
        if isinstance(error, RefusedError):
            return _UNSEEN
        return "rollouts can't see this program until its status report reaches the cluster"

    def _report(self, trouble: str, error: Error) -> None:
        if self._on_error and isinstance(error, RefusedError):  # on_error gets only the exception
            error._effect = _UNSEEN + ": "
        super()._report(trouble, error)

    def _remove(self, granted: Answer) -> None:
        # The delete needs the token below cluster level 3. From then on, the token may be stale.
        for token in (granted.json().get("token"), None) if self._farewell else ():
            headers = {"Fence-Token": token, "Change-Reason": self._farewell}
            delete = Call("DELETE", "/v1/kv/" + self.key, {}, headers, request=new_request())
            if self._send_last(delete):
                break
        super()._remove(granted)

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

        hedge = self._new_hedge(send, is_wanted)
        hedge.pauses = _traffic.REPORT_FAULT_PAUSES
        return hedge.run()

    def _send_renewal(self, send: Send) -> Answer | None:
        began = _clock.now()

        def is_wanted() -> bool:
            self._report_outage(began, hedge)
            # A new value waits a moment for the connection that the renewal uses.
            is_recent = _clock.now() - began < _traffic.REPORT_COPY_AFTER
            return self.listed and (self._is_current() or is_recent)

        hedge = self._new_hedge(send, is_wanted)
        return hedge.run()

    def _confirm(self, answer: Answer) -> None:
        super()._confirm(answer)
        sent = answer.sent.monotonic
        self._exemptions.moments = [sent + after for after in _traffic.REPORT_LAST_CHANCES]

    def _new_hedge(self, send: Send, is_wanted: Callable[[], bool]) -> PatientHedge:
        self._hedge = PatientHedge(
            self._caller, self._horizon, send, is_refusal, is_wanted, exemptions=self._exemptions
        )
        return self._hedge
