"""Why a try has failed, and whether it may have taken effect."""

import json
from http.client import HTTPResponse
from typing import Any

from ._call import Call
from ._errors import describe, typed_refusal
from ._transport import Endpoint

# These refusals are about one node. Another one may serve the call.
_NODE_FAULTS = {"internal", "removed_from_cluster", "route_not_found", "wrong_host"}


class Failure(Exception):
    """Why one try failed. Users never see this exception."""

    def __init__(
        self,
        endpoint: Endpoint,
        why: object,
        *,
        retry: bool,
        received: bool,
        lasting: bool = False,
        problem: dict[str, Any] | None = None,
        pause: float = 0,
        store_id: str = "",
        proxied: bool = False,
        silent: bool = False,
    ) -> None:
        super().__init__(f"{endpoint.url}: {why}")
        self.silent = silent  # no node has responded
        # The connection was closed or refused. To try again costs no node any work.
        self.down = silent and not isinstance(why, TimeoutError)
        self.endpoint = endpoint
        self.retry = retry  # another try is useful
        self.lasting = lasting  # it is not useful at this endpoint, but may be at another one
        self.received = received  # this one may have taken effect
        self.code: str = problem["code"] if problem else ""
        self.refusal = typed_refusal(problem) if problem and not retry else None
        self.pause = pause  # that the node has asked for
        self.problem = problem or {}
        self.store_id = store_id  # that has refused
        self.proxied = proxied  # a proxy may have sent an earlier copy without telling us

    def is_busy(self) -> bool:
        """Report whether the node works, but has no room for the request at the moment."""
        return self.problem.get("status") == 429 or self.code == "overloaded"


class NoToken(Failure):
    """There is no token for a login. That says nothing about the node."""


class Skipped(Failure):
    """The client itself has held the try back, or ended it. That says nothing about the node."""

    @staticmethod
    def after(last: Failure) -> Skipped:
        """Return a failure that repeats what the last try at its endpoint has found."""
        skipped = Skipped(
            last.endpoint,
            "",
            retry=last.retry,
            received=False,
            lasting=last.lasting,
            problem=last.problem,
        )
        skipped.args = last.args
        skipped.__cause__ = last.__cause__
        return skipped


def explain(
    call: Call, endpoint: Endpoint, response: HTTPResponse, body: bytes, knows_store: bool
) -> Failure:
    """Return what a response means that is no success of a node."""
    status, problem = response.status, _parse_problem(response, body)
    if problem is None:
        why = f"got {status} {response.reason} from a server that is not a fencekv node"
        if b"HTTP request to an HTTPS server" in body:
            why = "the server speaks only HTTPS, so its address must begin with https://"
        retry, received = status >= 500 or status in (408, 429), not 300 <= status < 500
        silent = "Fencekv-Node" not in response.headers
        return Failure(
            endpoint, why, retry=retry, received=received, lasting=not retry, silent=silent
        )
    proxied = passed_proxy(response)
    undecided = status in (429, 503) or problem["code"] == "removed_from_cluster"
    # A node needs the base to see that the credential has just ended.
    undecided |= status == 401 and call.request is not None and call.request.base is None
    received = problem.get("outcome") == "unknown" or (proxied and undecided)
    # A node of another cluster doesn't know the credential.
    lasting = problem["code"] in _NODE_FAULTS or (status == 401 and not knows_store)
    pause = response.headers.get("Retry-After", "")
    return Failure(
        endpoint,
        describe(problem),
        retry=status in (429, 503) or (received and status >= 500),
        received=received,
        lasting=lasting and not (received and status >= 500),
        problem=problem,
        pause=min(int(pause), 60) if pause.isdecimal() else 0,
        store_id=response.headers.get("Fence-Store", ""),
        proxied=proxied,
    )


def passed_proxy(response: HTTPResponse) -> bool:
    """A node can't see every proxy, so the headers that only proxies add count too."""
    return any(name in response.headers for name in ("Fence-Proxied", "Server", "Via"))


def _parse_problem(response: HTTPResponse, body: bytes) -> dict[str, Any] | None:
    try:
        problem = json.loads(body) if "Fencekv-Node" in response.headers else None
    except ValueError:
        return None
    return problem if isinstance(problem, dict) and "code" in problem else None
