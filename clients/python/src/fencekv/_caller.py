"""A call with all its tries, and whether it was applied. See client/DESIGN.md for the reasons."""

from __future__ import annotations

import random
import secrets
import time
from collections.abc import Iterator
from dataclasses import replace

from . import _cancel
from ._errors import Error, UnavailableError, UnknownOutcomeError
from ._nodes import Answer, Call, Failure, Moment, Nodes, Seen
from ._transport import Endpoint
from ._failover import Failover
from ._types import Fate, Request

_MIN_CONTACT = 0.25  # the least time that an endpoint gets to show that it works
_MAX_PART = 7  # of a wait, at an old or frozen node. A new leader keeps the place for 10 s
_MAX_BASE_AGE = 5  # the store keeps its records of requests for minutes

# These refusals also settle the earlier tries of a request. Any other one is only about its own
# try, and an earlier copy may still be on its way.
_COVER_EARLIER_TRIES = {
    "key_not_found",
    "not_holder",
    "request_mismatch",
    "request_sealed",
    "revision_mismatch",
    "stale_owner",
}
# This is how an ordinary wait ends without the lock.
_END_WAIT = {"forbidden", "lock_held", "unauthenticated"}
# A malformed request is always refused, and a caller without the right to write can't seal.
_NOT_WORTH_SEALING = _COVER_EARLIER_TRIES | {
    "forbidden",
    "invalid_request",
    "method_not_allowed",
    "too_large",
    "unauthenticated",
    "unsupported_media",
}


class Caller:
    """Repeats a call until a node decides on it, or its time is over."""

    def __init__(self, nodes: Nodes, timeout: float) -> None:
        self.nodes = nodes
        self._timeout = timeout
        self.try_timeout = max(timeout / 3, 1)

    def run(self, call: Call, first: Endpoint | None = None) -> Answer:
        """Make a call. If it is a write without a request, set call.request to a new one."""
        return self._repeat(call, time.monotonic() + self._timeout + call.wait(), first)

    def seal(self, scope: str, request: Request) -> Fate:
        return parse_fate(self.run(Call("POST", "/v1/seal/" + scope, request=request)))

    def _repeat(self, call: Call, deadline: float, first: Endpoint | None = None) -> Answer:
        writes = call.method != "GET"
        new_id = writes and call.request is None
        if new_id:
            seen = self._recent_revision(deadline)
            call.request = new_request(seen.revision, seen.store_id)
        may_have_applied = call.request is not None and call.request.sent
        endpoint, failover, pauses = first or self.nodes.current, Failover(), backoff(0.1, 2)
        queued = False  # a node has said that the acquire still waits
        while True:
            try:
                self._probe(call, endpoint, failover, deadline)
                limit = self.try_timeout
                if call.wait():
                    limit = min(limit + call.wait(), _MAX_PART)
                answer = self.nodes.send(call, endpoint, min(time.monotonic() + limit, deadline))
                if not call.wait() or answer.headers["Fence-Outcome"] != "unknown":
                    return answer
                queued, failover, pauses = True, Failover(), backoff(0.1, 2)
                continue
            except Failure as error:
                failure = error
            may_have_applied |= queued and failure.code not in _END_WAIT
            if new_id and not may_have_applied and _has_outdated_base(call.request, failure):
                base = max(failure.problem.get(name, 0) for name in ("horizon", "revision"))
                call.request = new_request(base, failure.store_id)
                continue
            may_have_applied |= writes and failure.received
            if not failure.retry and not failure.lasting:
                if new_id and failure.proxied and _is_worth_sealing(failure):
                    may_have_applied = not self._seal_refused(call, deadline)
                break
            failover.add(endpoint, failure)
            endpoint, pause = self.nodes.switch_from(endpoint), 0.0
            if not failover.left(self.nodes.endpoints):
                if fault := failover.end_round():
                    failure = fault
                    break
                pause = max(next(pauses), failure.pause)
            if time.monotonic() + pause >= deadline:
                failure = failover.report or failover.fault or failure
                failure.refusal = None  # the endpoints that are down might have served the call
                break
            _cancel.sleep(pause)
        raise final_error(failure, call.request if may_have_applied else None)

    def _seal_refused(self, call: Call, deadline: float) -> bool:
        """Seal a refused request, and report whether no copy of it took effect.

        A proxy may have sent a first copy, which could arrive after a lock or a schema has changed.
        """
        seal = Call("POST", "/v1/seal/" + call.scope(), request=call.request)
        try:
            return parse_fate(self._repeat(seal, deadline)).state in ("sealed", "refused")
        except Error:
            return False

    def _probe(self, call: Call, endpoint: Endpoint, failover: Failover, deadline: float) -> None:
        """Make sure that an endpoint works, if the call could suffer from finding that out.

        A write must not go to another cluster, nor be put in doubt by a server that is no node.
        And an endpoint that hangs must leave time for the next one.
        """
        nodes, now, limit = self.nodes, time.monotonic(), self.try_timeout
        if endpoint in nodes.store.confirmed or not nodes.may_have_several():
            return
        if failover.left(nodes.endpoints) > 1 or len(nodes.endpoints) == 1:
            limit = min(limit, max((deadline - now) / 2, _MIN_CONTACT))
        if limit < self.try_timeout or (call.method != "GET" and nodes.store.id):
            nodes.probe(endpoint, min(now + limit, deadline))

    def _recent_revision(self, deadline: float) -> Seen:
        seen = self.nodes.seen
        if not seen or seen.at.elapsed() > _MAX_BASE_AGE:
            status = self._repeat(Call("GET", "/v1/status"), deadline)
            seen = Seen(int(status.json()["revision"]), status.store_id(), Moment.now())
            self.nodes.seen = seen
            self.nodes.current = status.endpoint  # it answers, and the leader's address may not
        return seen


def _is_worth_sealing(failure: Failure) -> bool:
    settled = failure.received or "applied" in failure.problem
    return not settled and failure.code not in _NOT_WORTH_SEALING


def _has_outdated_base(request: Request | None, failure: Failure) -> bool:
    """Report whether the store has refused a request, and can't tell whether it has run before.

    Its base may come from a node that is behind, or from another store.
    """
    horizon: int = failure.problem.get("horizon", 0)
    if not request or not horizon or failure.proxied:
        return False
    return horizon > (request.base or 0) or len({request.store_id, failure.store_id} - {""}) == 2


def final_error(last: Failure, in_doubt: Request | None = None) -> Error:
    """Return the exception for the user. in_doubt is set if any try may have taken effect."""
    error: Error
    if in_doubt and (last.received or last.code not in _COVER_EARLIER_TRIES):
        # Leave out the node's text. It may say that nothing changed, but knows only the last try.
        why = f"the last try got {last.code}" if last.code else str(last)
        error = UnknownOutcomeError(why, replace(in_doubt, sent=True), last.refusal)
    else:
        error = last.refusal or UnavailableError(str(last))
    error.__cause__ = last.__cause__
    return error


def new_request(base: int | None = None, store_id: str = "") -> Request:
    return Request(secrets.token_hex(16), base, store_id=store_id)


def parse_fate(answer: Answer) -> Fate:
    fate = answer.json()
    return Fate(fate["state"], fate.get("revision", 0), fate.get("code", ""))


def backoff(pause: float, most: float) -> Iterator[float]:
    """Yield random pauses that grow. They neither use nor disturb the program's random.seed."""
    while True:
        yield pause * random.SystemRandom().uniform(0.5, 1.5)
        pause = min(pause * 1.6, most)
