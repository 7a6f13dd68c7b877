"""A key that stays listed for as long as the program runs."""

import hashlib
import itertools
import math
import os
import queue
import re
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from . import _clock, _fork, _log
from ._call import Answer, Call, Copy, Moment
from ._caller import Caller, backoff, final_error, jitter, new_request
from ._errors import Error, UnavailableError
from ._failure import Failure, Skipped
from ._files import Lane
from ._hedge import TICK, Hedge
from ._lease import release_call, send_renewal
from ._traffic import MAX_REFUSAL_PAUSE
from ._turns import Turns

_HORIZON = 4.5  # a longer ttl doesn't slow down renewals and retries, so a lost key is back soon
_STRETCHES = 1, 2, 4  # of a turn, in horizons. The store may only be slow
_CLOSE_PATIENCE = 3  # enough for an election
_ABOUT_ONE_REQUEST = {"not_holder", "request_expired", "request_sealed"}
_ABOUT_EVERY_VALUE = {"unauthenticated", "forbidden", "cluster_conflict"}

Send = Callable[[Copy], Answer]


class Registration:
    """Keeps a key in the store until close, or the end of a with block. A thread does the work.

    It is no lock and has no token, so your program keeps working whatever happens to the store.

    Attributes:
        key: The key that is listed.
    """

    _max_horizon: float = _HORIZON
    _refusal_pauses = 2, MAX_REFUSAL_PAUSE  # the first and the longest

    def __init__(
        self,
        caller: Caller,
        turns: Turns,
        key: str,
        put: Call,
        ttl: float,
        on_error: Callable[[Error], object] | None,
    ) -> None:
        put.encode("")  # a mistake must reach the caller, and not the thread
        self.key = key
        self._caller = caller
        self._turns = turns
        self._put = put
        self._horizon = min(ttl, self._max_horizon)
        self._on_error = on_error
        self._errors = _log.relay_to_on_error()
        self._pid = os.getpid()
        self._give_up_at = math.inf  # set by close
        self._wake: queue.SimpleQueue[None] = queue.SimpleQueue()  # safe in a signal handler

        # Only the thread changes these.
        self._granted: Answer | None = None  # of the last put, unless its lease is known to be over
        self._stored: Call | None = None  # that put
        self._term = Moment.now(), 0.0  # as in Lease
        self._reported = ""  # the last trouble since a success
        self._thread = _fork.thread(self._run, repr(self))
        self._thread.start()

    @property
    def listed(self) -> bool:
        """Whether the store has confirmed the key within its ttl. This sends no request."""
        sent, length = self._term
        return self._is_open() and sent.elapsed() < length

    def close(self) -> None:
        """Remove the key, and wait up to 3 s for that. If it fails, the key ends with its ttl."""
        if os.getpid() != self._pid:  # a forked child must not remove its parent's key
            return
        self._give_up_at = min(self._give_up_at, time.monotonic() + _CLOSE_PATIENCE)
        self._wake_thread()
        if threading.current_thread() is not self._thread:
            self._thread.join(max(self._give_up_at - time.monotonic(), 0))

    def __enter__(self) -> Registration:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<Registration of {self.key!r}>"

    def _wake_thread(self) -> None:
        self._wake.put(None)

    def _run(self) -> None:
        pauses = backoff(*self._refusal_pauses)
        while self._is_open():
            value, code = self._put, ""
            try:
                if self._put_key():
                    pauses = backoff(*self._refusal_pauses)
                    self._keep_renewing()
                    continue
                pause = 0.1 * jitter()
            except Failure as failure:
                code = failure.code
                pause = self._after_refusal(failure, next(pauses))
            self._sleep(Moment.now(), pause, partial(self._would_fail_again, value, code))
        if self._granted:
            self._remove(self._granted)

    def _remove(self, granted: Answer) -> None:
        self._send_last(release_call(granted))

    def _send_last(self, call: Call) -> Answer | None:
        send = partial(self._caller.send_once, call, harmless=True)
        with suppress(Failure):
            return Hedge(self._caller, self._horizon, send, is_refusal, self._has_time).run()
        return None

    def _put_key(self) -> bool:
        # All copies are one request, so a late one doesn't bring the key back. The put continues
        # after close, because only its answer names the lease to release.
        newest = self._put
        put = replace(newest, request=new_request(), lane=Lane.RENEWAL)
        answer = self._send_put(partial(self._caller.send_once, put), newest)
        if not answer or not answer.json().get("leaseId"):  # the key has ended since a first copy
            return False
        self._granted, self._stored = answer, newest
        self._confirm(answer)
        return True

    def _keep_renewing(self) -> None:
        """Return when the key needs a new put, or after close."""
        assert self._granted
        renew = partial(send_renewal, self._caller, self.key, self._granted.json()["leaseId"])
        try:
            self._sleep(self._term[0], self._horizon / 3, self._is_current)
            while self._is_current() and (answer := self._send(renew, self._is_open)):
                self._confirm(answer)
                self._sleep(answer.sent, self._horizon / 3, self._is_current)
        except Failure as failure:
            if failure.code == "not_holder":
                self._granted, self._term = None, (self._term[0], 0)

    def _confirm(self, answer: Answer) -> None:
        self._term, self._reported = (answer.sent, answer.json()["remainingMs"] / 1000), ""

    def _send_put(self, send: Send, value: Call) -> Answer | None:
        return self._send(send, self._has_time)

    def _send(self, send: Send, is_wanted: Callable[[], bool]) -> Answer | None:
        """Repeat a put or a renewal. While the key is not listed, that needs a turn."""
        began, turn_end = _clock.now(), -math.inf

        def watch_outage() -> bool:
            self._report_outage(began, hedge)
            return is_wanted()

        def may_send() -> bool:
            return watch_outage() and (self.listed or _clock.now() < turn_end)

        def try_once(copy: Copy) -> Answer:
            try:
                return send(copy)
            except Failure as failure:
                if not isinstance(failure, Skipped):
                    self._turns.record(responded=is_refusal(failure))
                raise

        hedge = Hedge(self._caller, self._horizon, try_once, is_refusal, may_send)
        answer, stretches, sent = hedge.run(), itertools.cycle(_STRETCHES), False
        while not answer and is_wanted():
            with self._turns.join(partial(self._wake.put, None)) as has_turn:
                while watch_outage() and self._is_open() and not has_turn():
                    with suppress(queue.Empty):
                        self._wake.get(timeout=_clock.announce(TICK))
                    _fork.halt_if_inherited()
                if not sent and not has_turn():
                    return None
                turn_end, sent = _clock.now() + next(stretches) * _HORIZON, True
                answer = hedge.run()
                self._turns.record(responded=bool(answer))
        return answer

    def _after_refusal(self, failure: Failure, long_pause: float) -> float:
        """Report a refused put, and return the pause before the next."""
        if failure.code in _ABOUT_ONE_REQUEST:
            return 0.1 * jitter()
        self._report(failure.code, final_error(failure))
        # A lock ends soon, and a credential is often replaced soon.
        most = {"lock_held": 1, "unauthenticated": 10}.get(failure.code, math.inf)
        return min(long_pause, most * jitter())

    def _report_outage(self, began: float, hedge: Hedge) -> None:
        if _clock.now() - began > _HORIZON and not self._reported:
            self._report("outage", UnavailableError(str(hedge.last or "the nodes are silent")))

    def _report(self, trouble: str, error: Error) -> None:
        if trouble == self._reported or not self._is_open():
            return
        self._reported = trouble
        if self._on_error:
            self._errors.send(partial(self._call_on_error, error))
        else:
            _log.warning("%s: %s", self._describe_effect(error), error)

    def _call_on_error(self, error: Error) -> None:
        try:
            if self._on_error and self._is_open():
                self._on_error(error)
        except Exception:
            _log.exception("on_error of %r has failed", self)

    def _describe_effect(self, error: Error) -> str:
        return f"can't register {self.key!r} at the moment, still trying"

    def _sleep(self, since: Moment, seconds: float, is_wanted: Callable[[], bool]) -> None:
        while is_wanted() and (left := seconds - since.elapsed()) > 0:
            with suppress(queue.Empty):
                self._wake.get(timeout=min(left, TICK))
            _fork.halt_if_inherited()

    def _is_open(self) -> bool:
        return self._give_up_at == math.inf

    def _is_current(self) -> bool:
        return self._is_open() and self._stored is self._put

    def _would_fail_again(self, value: Call, code: str) -> bool:
        return self._is_open() and (self._put is value or code in _ABOUT_EVERY_VALUE)

    def _has_time(self) -> bool:
        return time.monotonic() < self._give_up_at


def registered_key(name: str, value: bytes) -> str:
    """Return the same key as every other client, so a server keeps it in another language."""
    if not name:
        raise ValueError("the name is empty\nPass a key, or a prefix that ends in a slash.")
    if not name.endswith("/"):
        return name
    if re.fullmatch(rb"[A-Za-z0-9.:_\[\]-]{1,128}", value) and value not in (b".", b".."):
        return name + value.decode()
    return name + hashlib.sha256(value).hexdigest()[:16]


def is_refusal(failure: Failure) -> bool:
    return bool(failure.refusal) and (not failure.lasting or failure.code == "unauthenticated")
