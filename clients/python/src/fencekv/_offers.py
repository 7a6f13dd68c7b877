"""Asks the store which configuration a consumer may run. The node merges and admits."""

import hashlib
import json
import math
from typing import Any, NamedTuple

from . import _clock
from ._call import Answer, Call, Kind
from ._caller import Caller
from ._errors import Error, RefusedError
from ._failure import Failure
from ._files import Lane

POLL = 25  # seconds. Proxies take a longer silence for a failure of the node


class Offer(NamedTuple):
    """A document, or the reason why the layers give none."""

    store: str
    revision: int
    held: list[int]
    canary: bool  # it is still held back from others
    skips_trying: bool  # nothing depends on that report
    digest: str
    response: bytes
    flaw: RefusedError | None


def digest_of(response: bytes) -> str:
    """Identify a document. The node's digest would stay the same if somebody edited the cache."""
    document = json.loads(response, parse_float=str.encode, parse_int=str.encode)["document"]
    return hashlib.sha256(ascii(document).encode()).hexdigest()


class Offers:
    """ask and poll return the offer if it differs from the last one, and otherwise None."""

    def __init__(self, caller: Caller, layers: list[str], optional: list[str], key: str) -> None:
        self._caller = caller.for_follower()
        self._query = {"layer": layers, "optional": optional, "consumer": key}
        self._etag: str | None = None

    def ask(self) -> Offer | None:
        """Make an ordinary call, which raises Error."""
        try:
            return self._from_answer(self._caller.run(self._call()))
        except RefusedError as error:
            if "etag" not in error.problem:
                raise
            return self._from_fields(error.problem, b"", error)

    def poll(self, wait: float) -> Offer | None:
        """Wait for news at one node. After a Failure, ask shows whether the others work."""
        nodes, call = self._caller.nodes, self._call(wait=f"{math.ceil(wait * 1000)}ms")
        call.lane = Lane.WAIT
        call.kind = Kind.PATIENT
        endpoint = nodes.home
        try:
            self._caller.await_backoff(call, endpoint, _clock.now())
            deadline = _clock.now() + wait + self._caller.try_timeout
            return self._from_answer(nodes.send(call, endpoint, deadline))
        except Failure as failure:
            if failure.refusal and "etag" in failure.problem:
                return self._from_fields(failure.problem, b"", failure.refusal)
            if failure.retry or failure.lasting:
                nodes.switch_from(failure.endpoint, failure)
            raise

    def is_cut_off(self) -> bool:
        """Report whether all endpoints are silent."""
        nodes = self._caller.nodes
        return all(endpoint in nodes.traffic.backoff.silent for endpoint in nodes.endpoints)

    def list_keys(self) -> list[str]:
        """Return the names of the document's keys, or none if the store doesn't respond."""
        call = Call("GET", "/v1/config", {**self._query, "origins": "true"})
        try:
            return list(self._caller.run(call).json().get("origins", ()))
        except (Error, ValueError):
            return []

    def _call(self, **more: str) -> Call:
        return Call("GET", "/v1/config", {**self._query, **more}, {"If-None-Match": self._etag})

    def _from_answer(self, answer: Answer) -> Offer | None:
        if self._etag and not answer.body:  # 304
            return None
        return self._from_fields(json.loads(answer.body), answer.body, None)

    def _from_fields(
        self, fields: dict[str, Any], text: bytes, flaw: RefusedError | None
    ) -> Offer | None:
        if fields["etag"] == self._etag:  # a proxy has dropped If-None-Match
            return None
        self._etag = fields["etag"]
        return Offer(
            store=fields.get("store", ""),
            revision=fields.get("revision", 0),
            held=fields.get("held", []),
            canary=fields.get("canary", False),
            skips_trying=fields.get("skipTrying", False) and not fields.get("canary"),
            digest="" if flaw else digest_of(text),
            response=text,
            flaw=flaw,
        )
