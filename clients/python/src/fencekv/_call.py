"""A call of the HTTP API, how it is encoded, and its answer."""

import enum
import json
import re
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from http.client import HTTPMessage
from typing import Any
from urllib.parse import quote, urlencode

from ._files import Lane
from ._transport import Endpoint, Group
from ._types import Request

_CONTROL = re.compile(rb"[\x00-\x1f\x7f]")
_REQUEST_ID = re.compile("[!-~]{1,128}")


@dataclass(slots=True)
class Moment:
    """A reading of both clocks. The monotonic one stops while the machine is suspended."""

    monotonic: float
    wall: float

    @staticmethod
    def now() -> Moment:
        return Moment(time.monotonic(), time.time())

    def elapsed(self) -> float:
        return max(time.monotonic() - self.monotonic, time.time() - self.wall)


class Kind(enum.Enum):
    """Each call declares its kind."""

    # Has no brake.
    ORDINARY = enum.auto()
    # Keeps a lock or a registration. It replaces slow connections from the Budget.
    URGENT = enum.auto()
    # Follows or reports. It stays at the node that is being followed, shares its connections, and
    # obeys the Backoff.
    PATIENT = enum.auto()
    # Begins to follow. It is patient, but no brake delays a program's start.
    FIRST_READ = enum.auto()

    @cached_property
    def is_patient(self) -> bool:
        return self in (Kind.PATIENT, Kind.FIRST_READ)

    @property
    def awaits_handshake(self) -> bool:
        """Whether a try waits for a handshake that another one has left, instead of dialing."""
        return self in (Kind.URGENT, Kind.PATIENT)


@dataclass(eq=False)
class Copy:
    """One try of a hedged call. It has a thread, and stays under way if its call moves on."""

    endpoint: Endpoint
    kind: Kind
    overdue_at: float
    wanted: bool = True  # otherwise it must not be sent any more

    # Only its Way changes these.
    reached_at: float | None = None  # when it got a connection, even one without a handshake
    refund: Callable[[], None] | None = None  # is set if that connection has cost a token
    overtaken: bool = False  # a newer connection has worked while this copy was overdue


@dataclass(slots=True)
class Call:
    """A call of the HTTP API. Parameters, headers and fields that are None are left out."""

    method: str
    path: str
    query: dict[str, Any] = field(default_factory=dict)
    headers: dict[str, Any] = field(default_factory=dict)
    body: bytes | dict[str, Any] | None = None
    request: Request | None = None
    wait_until: float | None = None  # for an acquire; each try asks for the rest of the wait
    login_token: str = field(default="", repr=False)  # replaces the secret in a login
    lane: Lane = Lane.CALL
    kind: Kind = Kind.ORDINARY
    copy: Copy | None = None  # if a Hedge sends it

    def group(self) -> Group:
        return "patient" if self.kind.is_patient else self.lane

    def wait(self) -> float:
        return 0 if self.wait_until is None else max(self.wait_until - time.monotonic(), 0.001)

    def scope(self) -> str:
        """Return the key or resource under which the store records a write."""
        if self.path == "/v1/txn" and isinstance(self.body, dict):
            return str(self.body["resource"])
        scope = self.path.split("/", 3)[3]
        return scope.rpartition("/")[0] if self.path.startswith("/v1/points/") else scope

    def encode(self, secret: str) -> tuple[str, str, dict[str, bytes], bytes | None]:
        query, headers, body = without_none(self.query), dict(self.headers), self.body
        if self.request:
            headers["Request-Base"] = self.request.base
            headers["Fence-Store"] = self.request.store_id or None
            if self.path.startswith(("/v1/seal/", "/v1/requests/")):  # calls about a request
                query["id"] = _format_id(self.request.id)
            else:
                headers["Request-Id"] = _format_id(self.request.id)
        if self.wait_until is not None:  # proxies take a long silence for a failure of the node
            headers["Prefer"] = "respond-async, wait=5"
            if isinstance(body, dict) and body.keys() & {"key", "valueBase64"}:
                headers["Prefer"] += ", confirm-grant"  # see Lease._start
        if secret:
            headers["Authorization"] = "Bearer " + secret
        if isinstance(body, dict):
            headers["Content-Type"] = "application/json"
            fields = without_none({**body, "waitMs": int(self.wait() * 1000) or None})
            body = json.dumps(fields, ensure_ascii=False).encode()
        encoded = {name: str(each).encode() for name, each in headers.items() if each is not None}
        for name, value in encoded.items():
            if _CONTROL.search(value):
                raise ValueError(f"the header {name} has a control character\nUse one line.")
        target = quote(self.path) + ("?" + urlencode(query, doseq=True) if query else "")
        return self.method, target, encoded, body


@dataclass(slots=True)
class Answer:
    headers: HTTPMessage
    body: bytes
    endpoint: Endpoint
    sent: Moment  # of the try that got this answer
    parsed: Any = None  # the body, if it was checked

    def json(self) -> Any:
        return json.loads(self.body) if self.parsed is None else self.parsed

    def store_id(self) -> str:
        return self.headers.get("Fence-Store", "")


def without_none(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def _format_id(request_id: str) -> str:
    if not _REQUEST_ID.fullmatch(request_id):
        raise ValueError(f"{request_id!r} is no request ID\nUse 1 to 128 visible ASCII characters.")
    # A node removes quotes, and ignores an ID without them that looks like a tracer's.
    return json.dumps(request_id) if request_id.startswith(('"', "|", "00-")) else request_id
