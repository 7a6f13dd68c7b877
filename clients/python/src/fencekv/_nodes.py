"""One try of a call: which node gets it, with which credential, and what its failure means."""

from __future__ import annotations

import json
import math
import os
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from http.client import HTTPMessage, HTTPResponse
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from . import _cancel, _clock, _fork
from ._errors import describe, typed_refusal
from ._files import Lane, is_shortage
from ._store import OwnStore
from ._traffic import LINGER, Copy, Kind, Traffic
from ._transport import NETWORK_ERRORS, Connection, Demand, Endpoint, File, Group, Pool
from ._types import Request

_MAX_ANSWER = 64 << 20  # far more than any node sends
_MAX_CREDENTIAL = 64 << 10
_AVOID_FAULTY_FOR = 300  # meanwhile the other nodes forward calls to that leader
_LOGIN_TIMEOUT = 5  # of a login in the background
_LOGIN_PAUSE = 0.25  # between those, and after a failure to get a token
_LOGIN_TURN = 1  # for so long, other threads wait for a login

# These refusals are about one node. Another one may serve the call.
_NODE_FAULTS = {"internal", "removed_from_cluster", "route_not_found", "wrong_host"}


class Moment(NamedTuple):
    """A reading of both clocks. The monotonic one stops while the machine is suspended."""

    monotonic: float
    wall: float

    @staticmethod
    def now() -> Moment:
        return Moment(time.monotonic(), time.time())

    def elapsed(self) -> float:
        return max(time.monotonic() - self.monotonic, time.time() - self.wall)


@dataclass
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
    optional: bool = False  # if one node lacks the route, no other needs to be asked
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
        encoded = {name: str(value).encode() for name, value in without_none(headers).items()}
        for name, value in encoded.items():
            if re.search(rb"[\x00-\x1f\x7f]", value):
                raise ValueError(f"the header {name} has a control character\nUse one line.")
        target = quote(self.path) + ("?" + urlencode(query, doseq=True) if query else "")
        return self.method, target, encoded, body


class Answer(NamedTuple):
    headers: HTTPMessage
    body: bytes
    endpoint: Endpoint
    sent: Moment  # of the try that got this answer

    def json(self) -> Any:
        return json.loads(self.body)

    def store_id(self) -> str:
        return self.headers.get("Fence-Store", "")


class Seen(NamedTuple):
    """A revision that a store had reached at a moment."""

    revision: int
    store_id: str  # empty if no node has named one
    at: Moment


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


class NoToken(Failure):
    """There is no token for a login. That says nothing about the node."""


class Skipped(Failure):
    """The client itself has held the try back. That says nothing new about the node."""

    @staticmethod
    def after(last: Failure) -> Skipped:
        """Return a failure that repeats what the last try at its endpoint has found."""
        skipped = Skipped(last.endpoint, "", retry=last.retry, received=False, lasting=last.lasting)
        skipped.args = last.args
        skipped.__cause__ = last.__cause__
        return skipped


class Credential:
    """A secret. If it comes from a file, it can change."""

    def __init__(self, secret: str, file: File) -> None:
        self._file = file and os.path.abspath(file)
        self.secret = secret
        self.reload()

    def reload(self) -> None:
        secret = self.secret
        if self._file:
            with open(self._file, "rb") as file:
                secret = _decode_text(file.read(8 * _MAX_CREDENTIAL))  # even as UTF-32
        if not re.fullmatch("[!-~]*", secret.strip()):
            raise ValueError("the credential is not one word of visible ASCII\nPass only a secret.")
        if len(secret.strip()) > _MAX_CREDENTIAL:
            raise ValueError("the credential is larger than 64 KiB\nPass only a secret or a token.")
        self.secret = secret.strip()


class Session(NamedTuple):
    """The result of a login. Its times are seconds after sent."""

    secret: str
    sent: Moment
    lasts: float
    renew_after: float


class Login:
    """A file or a function that has a token, and the last session that it has given."""

    def __init__(self, file: File, function: Callable[[], str] | None) -> None:
        self._file = Credential("", file)
        self._function = function
        self.session: Session | None = None
        self.has_worked = False  # then the settings are right, and a failure may pass
        self._turn: tuple[int, int, float] | None = None  # process, thread, and when it lapses
        self._failed: tuple[Exception, float] | None = None  # why there was no token, and when

    def take_turn(self) -> bool:
        """Report whether this thread should log in, and not wait for another one.

        A turn is no mutex. It lapses, and holds up neither a fork nor a signal handler.
        """
        pid, thread, now = os.getpid(), threading.get_ident(), time.monotonic()
        if (turn := self._turn) and turn[0] == pid and turn[1] != thread and now < turn[2]:
            return False
        self._turn = pid, thread, now + _LOGIN_TURN
        return True

    def end_turn(self) -> None:
        if (turn := self._turn) and turn[1] == threading.get_ident():
            self._turn = None

    def token_for(self, endpoint: Endpoint) -> str:
        """Return a token, or raise NoToken. Threads that have waited share a failure."""
        failed, retry = self._failed, self.has_worked
        if not (retry and failed and time.monotonic() - failed[1] < _LOGIN_PAUSE):
            try:
                return self._read_token()
            except Exception as error:  # the user's function may raise anything
                failed = self._failed = error, time.monotonic()
        why = f"the login token can't be read: {failed[0]}"
        raise NoToken(endpoint, why, retry=retry, received=False, lasting=not retry) from failed[0]

    def _read_token(self) -> str:
        self._file.reload()
        text: object = self._function() if self._function else self._file.secret
        if not isinstance(text, str):
            raise TypeError(f"login_token has returned {type(text).__name__}, and not str")
        if not (token := Credential(text, None).secret):
            raise ValueError("it is empty" if self._function else "its file is empty")
        return token


class Nodes:
    """Sends single tries, and remembers what the answers say about the cluster.

    Threads share the fields without a mutex, which a fork or a signal handler could find locked.
    Each field is replaced as a whole, and an outdated value costs at most another request.
    """

    def __init__(
        self,
        endpoints: list[Endpoint],
        pool: Pool,
        credential: Credential,
        login: Login | None = None,
    ) -> None:
        self._listed = endpoints
        self.store = OwnStore()
        self.current = endpoints[0]  # gets the next try, and follows the leader
        self.home = endpoints[0]  # serves watches, stale reads and patient calls, until it fails
        self.seen: Seen | None = None  # a recent revision of the store
        self._pool = pool
        self._credential = credential
        self._login = login
        self._avoid_until: dict[Endpoint, float] = {}
        self._traffic: dict[int, Traffic] = {}  # by process, because a fork has no threads

    @property
    def traffic(self) -> Traffic:
        return self._traffic.get(os.getpid()) or self._traffic.setdefault(os.getpid(), Traffic())

    @property
    def endpoints(self) -> list[Endpoint]:
        """The listed endpoints, once for each address of their names."""
        return [each for listed in self._listed for each in self._addresses_of(listed)]

    def may_have_several(self) -> bool:
        """Report whether there are several endpoints, or a name that is not resolved yet."""
        return len(self._listed) > 1 or self._pool.names.count(self._listed[0].host) != 1

    def latest_store(self) -> str:
        """Return the ID of the store that the last revision came from."""
        seen = self.seen
        return seen.store_id if seen else ""

    def first_for(self, call: Call) -> Endpoint:
        """Return where a call begins. One that needs no leader stays where it was sent."""
        stays = call.kind.is_patient or call.query.get("consistency") == "stale"
        return self.home if stays else self.current

    def switch_from(self, failed: Endpoint, why: Failure) -> Endpoint:
        """Return the node after failed. Later calls go there, unless they have already moved."""
        if isinstance(why, NoToken):
            return failed
        endpoints = self.endpoints  # a name may have lost the address of failed
        index = endpoints.index(failed) + 1 if failed in endpoints else 0
        following = endpoints[index % len(endpoints)]
        if is_shortage(why.__cause__):  # that says nothing about the node
            return following
        if self.current == failed:
            self.current = following
        if self.home == failed:
            self.home = following
        return following

    def probe(self, endpoint: Endpoint, call: Call, deadline: float) -> None:
        """Raise Failure unless a node of the client's store answers where call is about to go."""
        status = Call("GET", "/v1/status", lane=call.lane, kind=call.kind, copy=call.copy)
        try:
            self.send(status, endpoint, deadline)
        except Failure as failure:
            failure.received = False
            if not failure.code or failure.lasting:
                raise

    def identify(self, endpoint: Endpoint, deadline: float) -> tuple[str, str]:
        """Return the store and the name of the node at endpoint, or empty strings."""
        try:
            connection, response = self._exchange(Call("GET", "/v1/status"), "", endpoint, deadline)
        except Failure:
            return "", ""
        with suppress(Failure):
            self._read(connection, response)
        if response.status != 200:
            return "", ""
        return response.headers.get("Fence-Store", ""), response.headers.get("Fencekv-Node", "")

    def send(self, call: Call, endpoint: Endpoint, deadline: float) -> Answer:
        """Return the complete answer to a successful try, or raise Failure."""
        sent = Moment.now()
        connection, response = self.open(call, endpoint, deadline)
        answer = Answer(response.headers, self._read(connection, response), endpoint, sent)
        if call.method != "GET":
            try:
                answer.json()  # a proxy may have cut it short
            except ValueError as error:
                raise Failure(endpoint, "damaged response", retry=True, received=True) from error
        return answer

    def open(
        self, call: Call, endpoint: Endpoint, deadline: float
    ) -> tuple[Connection, HTTPResponse]:
        """Like send, but the caller reads the body and closes the connection."""
        try:
            opened = self._open(call, endpoint, deadline)
        except (NoToken, Skipped):
            raise
        except Failure as failure:
            if (failure.lasting or not failure.code) and not is_shortage(failure.__cause__):
                self._note_fault(call, failure)
            raise
        if call.kind.is_patient:
            self.traffic.backoff.note_success()
        return opened

    def _note_fault(self, call: Call, failure: Failure) -> None:
        self._avoid_until[failure.endpoint] = time.monotonic() + _AVOID_FAULTY_FOR
        self.store.mark_faulty(failure.endpoint)
        self._pool.drop(failure.endpoint, call.group())
        if failure.silent and call.kind.is_patient:
            self.traffic.backoff.note_silence(failure)

    def _open(
        self, call: Call, endpoint: Endpoint, deadline: float, after_refusal: bool = False
    ) -> tuple[Connection, HTTPResponse]:
        secret = call.login_token or self._secret_for(call, endpoint, deadline)
        connection, response = self._exchange(call, secret, endpoint, deadline)
        if "Fencekv-Node" in response.headers:
            named, status = response.headers.get("Fence-Store", ""), response.status
            if not self.store.accepts(endpoint, named, self.endpoints):
                connection.close()
                why = "the node belongs to another cluster than the one that this client uses"
                # The unknown of request_expired is only about the other store's records.
                unknown = status != 410 and response.headers["Fence-Outcome"] == "unknown"
                # A proxy may have sent a first copy of the request to the right cluster.
                received = status < 300 or status == 504 or unknown or _passed_proxy(response)
                raise Failure(endpoint, why, retry=True, received=received)
            if status // 100 == 2 or (status == 304 and call.headers.get("If-None-Match")):
                self._learn(endpoint, response)
                return connection, response
        failure = self._explain(call, endpoint, response, self._read(connection, response))
        if failure.code and not failure.lasting:
            self._learn(endpoint, response)
        if response.status == 401 and not call.login_token:
            doubt = failure.received  # a proxy may have sent a first copy with a valid credential
            try:
                self._credential.reload()
            except (OSError, ValueError) as error:
                why = f"the credential was refused, and can't be read again: {error}"
                raise Failure(endpoint, why, retry=False, received=doubt, lasting=True) from error
            if self._login and (session := self._login.session) and session.secret == secret:
                self._login.session = None
            renewed = not after_refusal if self._login else self._credential.secret != secret
            if renewed:
                if doubt:
                    why = "the credential was replaced during the request"
                    raise Failure(endpoint, why, retry=True, received=True)
                return self._open(call, endpoint, deadline, after_refusal=True)
        raise failure

    def _secret_for(self, call: Call, endpoint: Endpoint, deadline: float) -> str:
        """Return the secret for a try, and log in at its endpoint if there is no valid one.

        Once half of a session is over, a thread gets the next one. So renewals don't wait for it.
        """
        if not (login := self._login):
            return self._credential.secret
        kind = call.kind
        while not (session := login.session) or (age := session.sent.elapsed()) >= session.lasts:
            if login.take_turn():
                try:
                    return self._log_in(login, kind, endpoint, deadline)
                finally:
                    login.end_turn()
            if _clock.now() >= deadline:
                raise Failure(endpoint, "the login has timed out", retry=True, received=False)
            _cancel.sleep(0.05)
        if age >= session.renew_after:
            pause = max((session.lasts - age) / 8, _LOGIN_PAUSE)  # in case it fails
            login.session = session._replace(renew_after=age + pause)
            renew = partial(self._renew, login, kind, endpoint)
            with suppress(RuntimeError):  # no thread starts while the program exits
                _fork.thread(renew).start()
        return session.secret

    def _renew(self, login: Login, kind: Kind, endpoint: Endpoint) -> None:
        with suppress(Failure):  # the old secret stays in use
            self._log_in(login, kind, endpoint, _clock.now() + _LOGIN_TIMEOUT)

    def _log_in(self, login: Login, kind: Kind, endpoint: Endpoint, deadline: float) -> str:
        """Return a new secret. A failure counts as that of a call that was never sent."""
        token = login.token_for(endpoint)
        call = Call("POST", "/v1/access/login", login_token=token, lane=Lane.RENEWAL, kind=kind)
        try:
            answer = self.send(call, endpoint, deadline)
        except Failure as failure:
            if failure.code == "route_not_found":
                why = "the node is too old for a login with a token"
                raise Failure(endpoint, why, retry=False, received=False, lasting=True) from None
            failure.received = failure.proxied = False
            raise
        secret, lasts = str(answer.json()["secret"]), answer.json()["remainingMs"] / 1000
        login.has_worked = True
        login.session = Session(secret, answer.sent, lasts, max(lasts / 2, _LOGIN_PAUSE))
        return secret

    def _addresses_of(self, listed: Endpoint) -> list[Endpoint]:
        count = max(self._pool.names.count(listed.host), 1)
        return [listed._replace(address=address) for address in range(count)]

    def _exchange(
        self, call: Call, secret: str, endpoint: Endpoint, deadline: float
    ) -> tuple[Connection, HTTPResponse]:
        request, connection = call.encode(secret), None
        try:
            connection = self._connect(call, endpoint, deadline)
            linger = partial(self._linger, call, endpoint, _clock.now()) if call.copy else None
            connection.set_deadline(deadline, linger)
            response = connection.send(*request)
        except BaseException as error:
            if connection:
                self._abandon(call, connection, error)
            if not isinstance(error, NETWORK_ERRORS):
                raise
            untrusted = isinstance(error, ssl.SSLCertVerificationError)
            raise Failure(
                endpoint,
                error,
                retry=not untrusted,
                received=bool(connection),
                lasting=untrusted,
                silent=True,
            ) from error
        self._note_response(endpoint, response)
        return connection, response

    def _note_response(self, endpoint: Endpoint, response: HTTPResponse) -> None:
        if "Fencekv-Node" in response.headers:
            self.traffic.note_response(endpoint)
            if self.home in self.traffic.backoff.silent:
                self.home = endpoint

    def _connect(self, call: Call, endpoint: Endpoint, deadline: float) -> Connection:
        copy, budget = call.copy, self.traffic.budget
        replaces = copy is not None and budget.is_slow(endpoint, call.kind)

        def note_contact() -> None:  # so a dial that fails costs no token
            if not copy:
                return
            if replaces and not budget.has_token():
                raise Skipped(endpoint, "the node is slow", retry=True, received=False)
            if replaces:
                budget.pay()
            copy.reached_at = time.monotonic()

        if replaces:
            self._pool.drop(endpoint, call.group())
        waits = call.kind.awaits_handshake and not replaces
        demand = Demand(endpoint, call.lane, call.group(), waits, note_contact, self._keep_open)
        connection = self._pool.connect(demand, deadline)
        if copy and not copy.wanted:
            self._keep_open(connection)
            raise Skipped(endpoint, "the call is over", retry=True, received=False)
        return connection

    def _linger(self, call: Call, endpoint: Endpoint, sent: float) -> float:
        """Turn later calls away from a copy that has timed out, and return its last deadline."""
        failure = Failure(endpoint, "timed out", retry=True, received=True, silent=True)
        self._note_fault(call, failure)
        self.switch_from(endpoint, failure)
        return sent + LINGER

    def _abandon(self, call: Call, connection: Connection, error: BaseException) -> None:
        """Close the connection of a failed try, unless a follower's read may only be slow."""
        is_read = call.kind.is_patient and call.lane is Lane.CALL and not call.copy
        if is_read and isinstance(error, socket.timeout):
            drain = partial(self._drain, connection, connection.receive)
            with suppress(RuntimeError):  # no thread starts while the program exits
                _fork.thread(drain).start()
                return
        connection.close()

    def _keep_open(self, connection: Connection) -> None:
        """Pool a connection that no call waits for. A node soon closes one without any request."""
        self._drain(connection, partial(connection.send, "GET", "/v1/status", {}, None))

    def _drain(self, connection: Connection, receive: Callable[[], HTTPResponse]) -> None:
        """Discard a response, so that its connection can serve later calls."""
        connection.set_deadline(_clock.now() + LINGER)
        try:
            response = receive()
            self._read(connection, response)
        except (*NETWORK_ERRORS, Failure):
            connection.close()
        else:
            self._note_response(connection.endpoint, response)

    def _read(self, connection: Connection, response: HTTPResponse) -> bytes:
        body = bytearray()
        try:
            # Read small parts, because Python 3.9 allocates as much as it is asked for.
            while len(body) <= _MAX_ANSWER and (part := response.read(64 << 10)):
                body += part
            # With a limit, read doesn't complain if the body ends early.
            if response.length or len(body) > _MAX_ANSWER:
                raise OSError("the response is incomplete or too long")
        except (*NETWORK_ERRORS, ValueError) as error:
            connection.close()
            raise Failure(connection.endpoint, error, retry=True, received=True) from error
        self._pool.put_back(connection)
        return bytes(body)

    def _learn(self, endpoint: Endpoint, response: HTTPResponse) -> None:
        revision = response.headers.get("Fence-Revision", "")
        if revision.isdecimal() and response.headers["Idempotency-Replayed"] != "true":
            seen, store_id = self.seen, response.headers.get("Fence-Store", self.latest_store())
            if not seen or store_id != seen.store_id or int(revision) >= seen.revision:
                self.seen = Seen(int(revision), store_id, Moment.now())
        if response.status >= 500 or response.status == 429:
            return  # this node may be wrong about the leader, too
        self.store.learn(endpoint, response.headers.get("Fence-Store", ""))
        self._avoid_until.pop(endpoint, None)
        leader = response.headers["Fencekv-Leader"]
        # An answer can name any address, so secrets and data go only to the listed ones.
        for listed in [endpoint] if leader == endpoint.url else self.endpoints:
            if listed.url == leader and time.monotonic() > self._avoid_until.get(listed, -math.inf):
                self.current = listed
                return

    def _explain(
        self, call: Call, endpoint: Endpoint, response: HTTPResponse, body: bytes
    ) -> Failure:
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
        proxied = _passed_proxy(response)
        undecided = status in (429, 503) or problem["code"] == "removed_from_cluster"
        # A node needs the base to see that the credential has just ended.
        undecided |= status == 401 and call.request is not None and call.request.base is None
        received = problem.get("outcome") == "unknown" or (proxied and undecided)
        # A node of another cluster doesn't know the credential.
        lasting = problem["code"] in _NODE_FAULTS or (status == 401 and not self.store.id)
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


def without_none(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def _passed_proxy(response: HTTPResponse) -> bool:
    """The node says so, and for older nodes the headers that only proxies add."""
    return any(name in response.headers for name in ("Fence-Proxied", "Server", "Via"))


def _decode_text(data: bytes) -> str:
    """Return the text of a file, however an editor has saved it.

    UTF-16 and UTF-32 show by a byte order mark, or by the zeros in a first character that is ASCII.
    """
    for encoding, width in ("utf-32-le", 4), ("utf-32-be", 4), ("utf-16-le", 2), ("utf-16-be", 2):
        if re.fullmatch("[\ufeff\t-\x7f]", data[:width].decode(encoding, "replace")):
            return data.decode(encoding, "replace").lstrip("\ufeff")
    return data.decode("utf-8", "replace").lstrip("\ufeff")


def _format_id(request_id: str) -> str:
    if not re.fullmatch("[!-~]{1,128}", request_id):
        raise ValueError(f"{request_id!r} is no request ID\nUse 1 to 128 visible ASCII characters.")
    # A node removes quotes, and ignores an ID without them that looks like a tracer's.
    return json.dumps(request_id) if request_id.startswith(('"', "|", "00-")) else request_id


def _parse_problem(response: HTTPResponse, body: bytes) -> dict[str, Any] | None:
    try:
        problem = json.loads(body) if "Fencekv-Node" in response.headers else None
    except ValueError:
        return None
    return problem if isinstance(problem, dict) and "code" in problem else None
