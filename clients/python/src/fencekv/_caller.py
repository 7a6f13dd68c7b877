"""A call with all its tries, and whether it was applied. See client/DESIGN.md for the reasons."""

import math
import os
import random
import secrets
from collections.abc import Iterator
from dataclasses import replace

from . import _cancel, _clock
from ._call import Answer, Call, Copy, Kind, Moment
from ._census import Census
from ._errors import Error, UnavailableError, UnknownOutcomeError
from ._failure import Failure, Skipped
from ._nodes import Nodes, Seen
from ._retries import CONCLUSIVE, State, decide
from ._transport import Endpoint
from ._types import Fate, Request

_MIN_CONTACT = 0.25  # the least time that an endpoint gets to show that it works
_MAX_PART = 7  # of a wait, at a frozen node. A new leader keeps the place for 10 s
_MAX_BASE_AGE = 5  # the store keeps its records of requests for at least 15 s
_MAX_BRIEF_TIMEOUT = 10  # later tries would find no record
_BACKOFF_POLL = 0.1
_BRIEF = "fe9ceb41ef"
_UNTRIED = State()


class Caller:
    """Repeats a call until a node decides on it, or its time is over."""

    def __init__(self, nodes: Nodes, timeout: float, kind: Kind = Kind.ORDINARY) -> None:
        self.nodes = nodes
        self.kind = kind  # of the next call
        self._census = Census(nodes)
        self._timeout = timeout
        self.try_timeout = max(timeout / 3, 1)

    def for_follower(self) -> Caller:
        """Return a Caller for the reads of one new follower."""
        return Caller(self.nodes, self._timeout, Kind.FIRST_READ)

    def run(self, call: Call, first: Endpoint | None = None) -> Answer:
        """Make a call. If it is a write without a request, set call.request to a new one."""
        call.kind = self.kind
        if self.kind is Kind.FIRST_READ:
            self.kind = Kind.PATIENT
        return self._repeat(call, _clock.now() + self._timeout + call.wait(), first)

    def send_once(self, call: Call, copy: Copy, harmless: bool = False) -> Answer:
        """Make one try, or raise Failure. A harmless call may even reach another cluster."""
        call = replace(call, kind=copy.kind, copy=copy)
        if not harmless:
            self._probe(call, copy.endpoint, _UNTRIED, math.inf)
        return self.nodes.send(call, copy.endpoint, _clock.now() + self.try_timeout)

    def await_backoff(self, call: Call, endpoint: Endpoint, deadline: float) -> None:
        """Return when a try may go to endpoint. Raise Skipped if the call should go on instead."""
        if call.kind is not Kind.PATIENT:
            return
        brake = self.nodes.traffic.backoff
        while last := brake.silent.get(endpoint):
            endpoints = self.nodes.endpoints
            if brake.admit(endpoint, endpoints):
                return
            if _clock.now() >= deadline or not brake.is_worth_waiting(endpoint, endpoints):
                raise Skipped.after(last)
            _cancel.sleep(_BACKOFF_POLL)

    def seal(self, scope: str, request: Request) -> Fate:
        return parse_fate(self.run(Call("POST", "/v1/seal/" + scope, request=request)))

    def _repeat(self, call: Call, deadline: float, first: Endpoint | None = None) -> Answer:
        state = State(in_doubt=call.request.sent) if call.request else _UNTRIED
        acquires = call.path.startswith("/v1/acquire/")
        pid = os.getpid() if acquires else None
        if call.method != "GET" and call.request is None:
            if acquires:
                self._recent_revision(deadline)  # waits for a node, and resolves its name
                self._census.choose_cluster(deadline)
            seen = self._recent_revision(deadline)
            slow = call.wait() or call.path.startswith("/v1/rollback/")
            brief = self._timeout <= _MAX_BRIEF_TIMEOUT and not slow
            call.request = new_request(seen.revision, seen.store_id, brief=brief)
            state = State(new_id=True)
        endpoint = first or self.nodes.first_for(call)
        # A patient try gets all its time, because cutting it short would waste a connection.
        cutoff = math.inf if call.kind is Kind.PATIENT else deadline
        while True:
            if acquires and os.getpid() != pid:  # a forked child must not share its parent's lock
                call.request = None
                return self._repeat(call, deadline)
            try:
                self.await_backoff(call, endpoint, deadline)
                self._probe(call, endpoint, state, cutoff)
                limit = self.try_timeout
                if wait := call.wait():
                    limit = min(limit + wait, _MAX_PART)
                answer = self.nodes.send(call, endpoint, min(_clock.now() + limit, cutoff))
                if not wait or answer.headers["Fence-Outcome"] != "unknown":
                    return answer
                state = State(state.new_id, state.in_doubt, queued=True)
                continue
            except Failure as last:
                if acquires and os.getpid() != pid:
                    continue
                if last.retry or last.lasting:
                    endpoint = self.nodes.switch_from(endpoint, last)
                endpoints = self.nodes.endpoints
                state, (step, failure, pause) = decide(state, call, last, endpoints, jitter())
            if step == "restart":
                base = max(failure.problem.get(name, 0) for name in ("horizon", "revision"))
                call.request = new_request(base, failure.store_id)
                continue
            if step != "retry":
                break
            if _clock.now() + pause >= deadline:
                failure = state.report or state.fault or failure
                failure.refusal = None  # the endpoints that are down might have served the call
                break
            _cancel.sleep(pause)
        in_doubt = not self._seal_refused(call, deadline) if step == "seal" else state.in_doubt
        raise final_error(failure, call.request if in_doubt else None)

    def _seal_refused(self, call: Call, deadline: float) -> bool:
        """Seal a refused request, and report whether no copy of it took effect.

        A proxy may have sent a first copy, which could arrive after a lock or a schema has changed.
        """
        seal = Call("POST", "/v1/seal/" + call.scope(), request=call.request)
        try:
            return parse_fate(self._repeat(seal, deadline)).state in ("sealed", "refused")
        except Error as error:
            return call.wait_until is not None and is_forgotten(error)

    def _probe(self, call: Call, endpoint: Endpoint, state: State, deadline: float) -> None:
        """Make sure that an endpoint works, if the call could suffer from finding that out.

        A write must not go to another cluster, nor be put in doubt by a server that is no node.
        And an endpoint that hangs must leave time for the next one.
        """
        nodes = self.nodes
        if endpoint in nodes.store.confirmed or not nodes.may_have_several():
            return
        now, limit = _clock.now(), self.try_timeout
        if len(set(nodes.endpoints) - set(state.tried)) > 1 or len(nodes.endpoints) == 1:
            limit = min(limit, max((deadline - now) / 2, _MIN_CONTACT))
        if limit < self.try_timeout or (call.method != "GET" and nodes.store.id):
            nodes.probe(endpoint, call, min(now + limit, deadline))

    def _recent_revision(self, deadline: float) -> Seen:
        seen = self.nodes.seen
        if not seen or seen.at.elapsed() > _MAX_BASE_AGE:
            status = self._repeat(Call("GET", "/v1/status"), deadline)
            seen = Seen(int(status.json()["revision"]), status.store_id(), Moment.now())
            self.nodes.seen = seen
            self.nodes.current = status.endpoint  # it answers, and the leader's address may not
        return seen


def is_forgotten(error: Error) -> bool:
    """Report whether a seal came too late. The store never forgets a wait or a held lock."""
    refusal = error.refusal if isinstance(error, UnknownOutcomeError) else None
    return refusal is not None and refusal.code == "request_expired"


def final_error(last: Failure, in_doubt: Request | None = None) -> Error:
    """Return the exception for the user. in_doubt is set if any try may have taken effect."""
    error: Error
    if in_doubt and (last.received or last.code not in CONCLUSIVE):
        # Leave out the node's text. It may say that nothing changed, but knows only the last try.
        why = f"the last try got {last.code}" if last.code else str(last)
        error = UnknownOutcomeError(why, replace(in_doubt, sent=True), last.refusal)
    else:
        error = last.refusal or UnavailableError(str(last))
    error.__cause__ = last.__cause__
    return error


def new_request(base: int | None = None, store_id: str = "", *, brief: bool = False) -> Request:
    """The store may forget a brief request after 15 s. It needs a base, except for a release."""
    prefix = _BRIEF if brief else ""
    return Request(prefix + secrets.token_hex(16 - len(prefix) // 2), base, store_id=store_id)


def parse_fate(answer: Answer) -> Fate:
    fate = answer.json()
    return Fate(fate["state"], fate.get("revision", 0), fate.get("code", ""))


def jitter() -> float:
    """Return a random factor. It neither uses nor disturbs the program's random.seed."""
    return random.SystemRandom().uniform(0.5, 1.5)


def backoff(pause: float, most: float) -> Iterator[float]:
    """Yield random pauses that grow."""
    while True:
        yield pause * jitter()
        pause = min(pause * 1.6, most)
