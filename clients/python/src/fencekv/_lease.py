"""Taking a lock, and keeping its lease."""

import math
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NoReturn

from . import _cancel, _clock, _files, _fork, _log
from ._call import Answer, Call, Copy
from ._caller import Caller, backoff, is_forgotten, new_request
from ._errors import (
    AccessError,
    Error,
    LeaseLostError,
    NotHolderError,
    RefusedError,
    UnavailableError,
    UnknownOutcomeError,
)
from ._failure import Failure
from ._files import Lane
from ._hedge import TICK, Hedge
from ._types import Receipt
from ._writer import Writer

_MIN_SURVIVING_TTL = 5  # such a lease must outlast an election
_ELECTION_TIME = 2.5  # even with a second vote
_UNDO_TIMEOUT = 2  # for each call that gives back a lock that nobody will use


class Lease(Writer):
    """A lock that you hold. A thread renews it, and its writes carry its fencing token.

    The end of a with block releases the lock. If the lease was lost before, it raises
    LeaseLostError, unless the block has raised something else.

    Attributes:
        resource: The key or prefix that the lock covers.
        token: The fencing token, for writes to other stores.
        slot: The number of the slot, from 0, or None if the lock was taken without slots.
    """

    def __init__(self, caller: Caller, answer: Answer, grace: float) -> None:
        granted = answer.json()
        super().__init__(caller, granted["token"])
        self.resource: str = granted["resource"]
        self.token: int = granted["token"]
        self.slot: int | None = None
        self._id: str = granted["leaseId"]
        self._store_id = answer.store_id()
        self._ttl: float = granted["ttlMs"] / 1000
        self._grace = grace
        self._key_pending: bool = granted.get("keyPending", False)
        self._pid = os.getpid()
        self._release = release_call(answer)
        self._released = False
        self._lost = ""  # why; once it is set, it stays set

        # Only renewals change these. The term is when the last answered request was sent, and how
        # long the lease lasted from then on. The store counts from its decision, which is later.
        self._term = answer.sent, float(granted["remainingMs"] / 1000)
        self._renewal: Hedge | None = None  # that has not succeeded yet

    @property
    def deadline(self) -> float:
        """The time.monotonic() before which nobody else gets the lock, unless it is revoked."""
        return time.monotonic() + self._time_left()

    @property
    def remaining(self) -> float:
        """The seconds until the deadline, or 0."""
        return max(self._time_left(), 0)

    @property
    def held(self) -> bool:
        """Whether the work may continue. Once it is False, it stays False."""
        # Read the clocks here, because the renewing thread may hang or not have had its turn.
        if not self._lost and not self._released and self._time_left() <= self._grace:
            self._lost = self._lost or "no renewal was confirmed in time; " + (
                self._last_failure() or "the process may have been paused, or the clock set forward"
            )
        return not self._lost and not self._released

    def check(self) -> None:
        """Raise LeaseLostError unless the lease is held. This sends no request."""
        if not self.held:
            raise LeaseLostError(self.resource, self.token, self._lost or "it was released")

    def sleep(self, seconds: float = math.inf) -> None:
        """Sleep like time.sleep, but raise LeaseLostError when the lease is no longer held."""
        end = time.monotonic() + seconds
        while self.held and (left := end - time.monotonic()) > 0:
            time.sleep(max(0, min(left, TICK, self._time_left() - self._grace)))
        self.check()

    def touch(self) -> Receipt:
        """Make the store refuse older tokens from now on. Only fence="write" needs this."""
        headers = {"Fence-Token": self.token}
        return self._write(Call("POST", "/v1/touch/" + self.resource, headers=headers))

    def release(self) -> None:
        """Give the lock back, or raise NotHolderError if the lease had already ended.

        After any other error you can call it again. Otherwise the lock is free after its ttl.
        """
        self._released = True
        try:
            self._caller.run(self._release)
        except UnknownOutcomeError as error:
            self._release.request = error.request
            raise

    def __enter__(self) -> Lease:
        return self

    def __exit__(self, raised: type[BaseException] | None, *_: object) -> None:
        if self._released or os.getpid() != self._pid:  # a forked child must not free the lock
            return
        held = self.held
        try:
            self.release()
        except (NotHolderError, AccessError) as error:
            held, self._lost = False, self._lost or error.problem["detail"]
        except Error as error:  # the work is done, so don't make it look like a failure
            why = str(error).splitlines()[0]
            _log.warning("%r may stay locked until its lease expires: %s", self.resource, why)
        if not held and not raised:
            self.check()

    async def __aenter__(self) -> NoReturn:
        with self:  # nobody else would release the lock
            raise TypeError("this client blocks\nUse fencekv.AsyncClient, or leave out async.")

    async def __aexit__(self, *_: object) -> None:
        """Do nothing. Python calls __aenter__ only if this exists."""

    def __repr__(self) -> str:
        return f"<Lease of {self.resource!r} with token {self.token}>"

    def _start(self) -> None:
        _files.keep_spares()
        # After a wait, the lock was granted long after the acquire was sent. By our count the
        # lease may be over already, so a renewal has to give it a known end.
        # It also writes a pending key, because it shows that we have not died while we waited.
        if self._key_pending or self._time_to_renewal() <= 0:
            end = _clock.now() + self._ttl
            if not self._renew(lambda: _clock.now() <= end):
                why = self._lost or self._last_failure()
                raise LeaseLostError(self.resource, self.token, why)
        _fork.thread(self._keep_renewing, repr(self)).start()

    def _keep_renewing(self) -> None:
        while self.held:
            if (wait := self._time_to_renewal()) > 0:
                time.sleep(min(wait, TICK))
                _fork.halt_if_inherited()
            else:
                self._renew(lambda: self.held)

    def _renew(self, is_wanted: Callable[[], bool]) -> bool:
        send = partial(send_renewal, self._caller, self.resource, self._id)
        self._renewal = Hedge(self._caller, self._ttl, send, _ends_lease, is_wanted)
        try:
            answer = self._renewal.run()
        except Failure as failure:
            if not self._released:
                self._lost = self._lost or str(failure)
                self._term = self._term[0], 0
            return False
        if not answer or not is_wanted():
            return False
        self._term, self._renewal = (answer.sent, answer.json()["remainingMs"] / 1000), None
        return True

    def _last_failure(self) -> str:
        renewal = self._renewal
        return str(renewal.last or "the nodes are silent") if renewal else ""

    def _time_left(self) -> float:
        sent, length = self._term
        return (0 if self._released else length) - sent.elapsed()

    def _time_to_renewal(self) -> float:
        after = self._ttl / 3
        if self._ttl >= _MIN_SURVIVING_TTL:  # a long grace must leave time for an election
            after = min(after, max(self._ttl / 6, self._ttl - self._grace - _ELECTION_TIME))
        return self._time_left() - (self._ttl - after)


def send_renewal(caller: Caller, resource: str, lease_id: str, copy: Copy) -> Answer:
    """Make one try. Each is a new request, because a replayed answer would name the old end."""
    call = Call("POST", "/v1/renew/" + resource, body={"leaseId": lease_id}, request=new_request())
    return caller.send_once(replace(call, lane=Lane.RENEWAL), copy, harmless=True)


def _ends_lease(failure: Failure) -> bool:
    return isinstance(failure.refusal, (NotHolderError, AccessError))


def acquire(caller: Caller, resource: str, call: Call, grace: float) -> Lease:
    """Take a lock. If that fails, make sure that it isn't granted to a caller that has left."""
    _fork.check_interpreter()  # before the grant, which nobody could renew
    lease = None
    try:
        lease = Lease(caller, _await_grant(caller, call), grace)
        lease._start()
        return lease
    except (RefusedError, UnavailableError):
        raise
    except UnknownOutcomeError as error:
        if not _undo(caller, resource, call):
            raise
        raise error.refusal or UnavailableError(error.args[0]) from error.__cause__
    except BaseException:  # above all KeyboardInterrupt
        if lease:
            lease._released = True
        _undo(caller, resource, call)
        raise


def _await_grant(caller: Caller, call: Call) -> Answer:
    pauses = backoff(0.1, 2)
    while True:
        try:
            return caller.run(call)
        except (RefusedError, UnknownOutcomeError) as error:
            refusal = error if isinstance(error, RefusedError) else error.refusal
            outdated = refusal and refusal.code in ("not_holder", "request_expired")
            if not outdated or (pause := next(pauses)) > call.wait():
                raise
        # No answer arrived for so long that the request has lost its place in the queue, or its
        # lease has ended unused. Continue to wait with a new request.
        call.request = None
        time.sleep(pause)


@_cancel.postponed()
def _undo(caller: Caller, resource: str, call: Call) -> bool:
    """Report whether an acquire has been made to hold no lock, now and later."""
    if call.request is None:
        return True  # it was never sent
    caller = Caller(caller.nodes, _UNDO_TIMEOUT)
    try:
        state = caller.seal(resource, call.request).state
        if state == "applied":
            with suppress(NotHolderError):
                replay = replace(call, wait_until=None, lane=Lane.CALL)
                granted = caller.run(replay)  # names the lease ID
                caller.run(release_call(granted))
    except Error as error:
        return is_forgotten(error)
    return state != "unknown"


def release_call(answer: Answer) -> Call:
    # A release needs no base, because a lease can end only once.
    granted = answer.json()
    body = {"leaseId": granted["leaseId"]}
    request = new_request(brief=True)
    return Call("POST", "/v1/release/" + granted["resource"], body=body, request=request)
