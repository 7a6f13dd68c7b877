"""The rules for retries. client/DESIGN.md has the reasons, and test/clients/contract the cases."""

from __future__ import annotations

from typing import Literal, NamedTuple

from ._nodes import Call, Failure, NoToken
from ._transport import Endpoint

# These are the rules Conclusive or Recorded, NoSeal and EndsWait of httpapi/wire/table.go.
CONCLUSIVE = {"not_holder", "stale_owner"}
CONCLUSIVE |= {"key_not_found", "request_mismatch", "request_sealed", "revision_mismatch"}
_NO_SEAL = {"invalid_request", "method_not_allowed", "too_large", "unsupported_media"}
_NO_SEAL |= {"forbidden", "unauthenticated"}
_ENDS_WAIT = {"forbidden", "lock_held", "unauthenticated"}

# Most elections are much shorter than the one second that Retry-After can say.
_ELECTION_PAUSES = (0.02, 0.03, 0.05, 0.1, 0.2, 0.3, 0.4)


class State(NamedTuple):
    """What the tries of a call or a watch have shown. In each round, every endpoint gets one."""

    new_id: bool = False  # nobody else knows the request ID
    in_doubt: bool = False  # a try may have taken effect, or may still do so
    queued: bool = False  # a node has said that the acquire still waits
    tried: dict[Endpoint, Failure] = {}  # in this round
    paused: int = 0  # ordinary pauses so far
    hurried: int = 0  # pauses that were short because of an election
    # These explain more than the silence of the other endpoints.
    report: Failure | None = None  # of the last node that can't serve at the moment
    fault: Failure | None = None  # the lasting one that says most


class Decision(NamedTuple):
    """To restart is to become a new request. A seal may end the doubt before the call fails."""

    step: Literal["retry", "restart", "seal", "fail"]
    cause: Failure  # to report if the call ends here
    pause: float = 0


def decide(
    s: State, call: Call, last: Failure, endpoints: list[Endpoint], jitter: float
) -> tuple[State, Decision]:
    """Return what follows a failed try. This changes nothing. The jitter is from 0.5 to 1.5."""
    applied = "applied" in last.problem
    doubt = s.in_doubt or (s.queued and last.code not in _ENDS_WAIT) or (s.new_id and applied)
    if s.new_id and not doubt and _has_outdated_base(call, last):
        return s, Decision("restart", last)
    s = s._replace(in_doubt=doubt or (call.method != "GET" and last.received))

    if last.lasting:
        s = s._replace(fault=max(last, s.fault or last, key=_weight))
    elif last.retry:
        s = s._replace(report=last if last.code else s.report)
    else:
        has_copies = last.proxied or (call.wait_until is not None and s.in_doubt)
        settled = last.received or applied or last.code in CONCLUSIVE | _NO_SEAL
        return s, Decision("seal" if s.new_id and has_copies and not settled else "fail", last)
    tried = {**s.tried, last.endpoint: last}
    if not isinstance(last, NoToken) and any(endpoint not in tried for endpoint in endpoints):
        return s._replace(tried=tried), Decision("retry", last)

    # A refused credential counts even if some nodes are down. Each further try would be a guess.
    s, passing = s._replace(tried={}), [f.code for f in tried.values() if not f.lasting]
    if s.fault and (not passing or s.fault.code == "unauthenticated" and not any(passing)):
        return s, Decision("fail", s.fault)
    if s.report and s.report.code == "no_leader" and s.hurried < len(_ELECTION_PAUSES):
        pause = _ELECTION_PAUSES[s.hurried] * jitter
        return s._replace(hurried=s.hurried + 1), Decision("retry", last, pause)
    pause = min(0.1 * 1.6 ** min(s.paused, 10), 2) * jitter
    return s._replace(paused=s.paused + 1), Decision("retry", last, max(pause, last.pause))


def _has_outdated_base(call: Call, failure: Failure) -> bool:
    """Report whether the store has refused a request, and can't tell whether it has run before.

    Its base may come from a node that is behind, or from another store.
    """
    request, horizon = call.request, int(failure.problem.get("horizon", 0))
    if not request or not horizon or failure.proxied:
        return False
    return horizon > (request.base or 0) or len({request.store_id, failure.store_id} - {""}) == 2


def _weight(failure: Failure) -> int:
    return bool(failure.code) + (failure.code == "unauthenticated")
