"""One try of a call: which node gets it, and what its response says about the cluster."""

import json
import math
import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from http.client import HTTPResponse

from . import _clock, _fork
from ._call import Answer, Call, Copy, Moment
from ._failure import Failure, NoToken, Skipped, explain, passed_proxy
from ._files import Lane, is_shortage
from ._login import Credential, Login
from ._names import LOOKUP_ERRORS
from ._pool import Pool
from ._store import OwnStore
from ._traffic import LINGER, Sign, Traffic
from ._transport import NETWORK_ERRORS, Connection, Endpoint
from ._way import State

_MAX_ANSWER = 64 << 20  # far more than any node sends
_AVOID_FAULTY_FOR = 300  # meanwhile the other nodes forward calls to that leader
_LINGER_STEP = 2  # seconds between two looks at whether a silent connection is retired


@dataclass(slots=True)
class Seen:
    """A revision that a store had reached at a moment."""

    revision: int
    store_id: str  # empty if no node has named one
    at: Moment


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
        self._listed_by_url = {each.url: each for each in endpoints}
        self.store = OwnStore()
        self.current = endpoints[0]  # gets the next try, and follows the leader
        self.home = endpoints[0]  # serves watches, stale reads and patient calls, until it fails
        self.seen: Seen | None = None  # a recent revision of the store
        self.pool = pool
        self._credential = credential
        self._login = login
        self._avoid_until: dict[Endpoint, float] = {}

    @property
    def traffic(self) -> Traffic:
        return self.pool.traffic

    @property
    def endpoints(self) -> list[Endpoint]:
        """The listed endpoints, once for each address of their names."""
        return [each for listed in self._listed for each in self._addresses_of(listed)]

    def may_have_several(self) -> bool:
        """Report whether there are several endpoints, or a name that is not resolved yet."""
        return len(self._listed) > 1 or self.pool.names.count(self._listed[0].host) != 1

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

    def is_abandoned_report(self, copy: Copy) -> bool:
        """Report whether a copy's failure must not move the consumer. Newer tries decide that."""
        return copy.kind.is_patient and not copy.wanted and copy.endpoint == self.home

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
        body = self._read(connection, response)
        try:
            parsed = None if call.method == "GET" else json.loads(body.decode())
        except ValueError as error:  # a proxy may have cut it short
            raise Failure(endpoint, "damaged response", retry=True, received=True) from error
        return Answer(response.headers, body, endpoint, sent, parsed)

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
            sign = Sign.of(call.path, failure.problem.get("status", 0))
            blames_node = failure.retry or failure.lasting
            if call.kind.is_patient and sign is Sign.UNSERVED and blames_node:
                self.traffic.backoff.note_unserved(failure)
            raise
        if call.kind.is_patient:
            self.traffic.backoff.note_success()
        return opened

    def _note_fault(self, call: Call, failure: Failure) -> None:
        self._avoid_until[failure.endpoint] = time.monotonic() + _AVOID_FAULTY_FOR
        self.store.mark_faulty(failure.endpoint)
        if not isinstance(failure.__cause__, LOOKUP_ERRORS):  # open connections need no DNS
            self.pool.way(failure.endpoint).note_fault(call.group())
        if failure.silent and call.kind.is_patient:
            self.traffic.backoff.note_silence(failure)

    def _open(
        self, call: Call, endpoint: Endpoint, deadline: float, after_refusal: bool = False
    ) -> tuple[Connection, HTTPResponse]:
        secret = call.login_token or self._secret_for(call, endpoint, deadline)
        connection, response = self._exchange(call, secret, endpoint, deadline)
        named, status = response.headers.get("Fence-Store", ""), response.status
        if "Fencekv-Node" in response.headers:
            if not self.store.accepts(endpoint, named, lambda: self.endpoints):
                connection.close()
                why = "the node belongs to another cluster than the one that this client uses"
                # The unknown of request_expired is only about the other store's records.
                unknown = status != 410 and response.headers["Fence-Outcome"] == "unknown"
                # A proxy may have sent a first copy of the request to the right cluster.
                received = status < 300 or status == 504 or unknown or passed_proxy(response)
                raise Failure(endpoint, why, retry=True, received=received)
            if status // 100 == 2 or (status == 304 and call.headers.get("If-None-Match")):
                self._learn(endpoint, response, named)
                return connection, response
        body = self._read(connection, response)
        failure = explain(call, endpoint, response, body, knows_store=bool(self.store.id))
        if failure.code and not failure.lasting:
            self._learn(endpoint, response, named)
        if status == 401 and not call.login_token:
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
        if self._login:
            return self._login.secret_for(self.send, call.kind, endpoint, deadline)
        return self._credential.secret

    def _addresses_of(self, listed: Endpoint) -> list[Endpoint]:
        count = max(self.pool.names.count(listed.host), 1)
        return [listed._replace(address=address) for address in range(count)]

    def _exchange(
        self, call: Call, secret: str, endpoint: Endpoint, deadline: float
    ) -> tuple[Connection, HTTPResponse]:
        request, connection = call.encode(secret), None
        try:
            connection = self._connect(call, endpoint, deadline)
            extensions = self._linger(call, endpoint, _clock.now()) if call.copy else ()
            connection.set_deadline(deadline, extensions)
            response = connection.send(*request)
        except BaseException as error:
            if connection:
                self._abandon(call, connection, error)
            if not isinstance(error, NETWORK_ERRORS):
                raise
            if self.pool.way(endpoint).state(call) is State.RETIRED:
                why = "a newer connection has replaced this one"
                raise Skipped(endpoint, why, retry=True, received=bool(connection)) from error
            if connection and call.copy and self.is_abandoned_report(call.copy):
                raise Skipped(endpoint, error, retry=True, received=True) from error
            untrusted = isinstance(error, ssl.SSLCertVerificationError)
            raise Failure(
                endpoint,
                error,
                retry=not untrusted,
                received=bool(connection),
                lasting=untrusted,
                silent=True,
            ) from error
        self._note_response(call, connection, response)
        return connection, response

    def _note_response(self, call: Call, connection: Connection, response: HTTPResponse) -> None:
        if "Fencekv-Node" not in response.headers:  # a proxy's own response proves nothing
            return
        endpoint = connection.endpoint
        way = self.pool.way(endpoint, connection.pid)
        way.note_response(connection, call.copy)
        backoff = way.traffic.backoff
        backoff.note_response(endpoint, Sign.of(call.path, response.status))
        if self.home in backoff.silent and endpoint not in backoff.silent:
            self.home = endpoint

    def _connect(self, call: Call, endpoint: Endpoint, deadline: float) -> Connection:
        connection = self.pool.connect(call, endpoint, deadline, self._keep_open)
        if call.copy and not call.copy.wanted:
            self._keep_open(connection)
            raise Skipped(endpoint, "the call is over", retry=True, received=False)
        return connection

    def _linger(self, call: Call, endpoint: Endpoint, sent: float) -> Iterator[float]:
        """Yield further deadlines for a copy that has timed out, and turn later calls away."""
        way = self.pool.way(endpoint)
        if way.state(call) is State.RETIRED:
            return
        # A consumer's node may only be busy, so it stays until another one has responded.
        if not call.kind.is_patient or endpoint != self.home:
            why = TimeoutError("timed out")
            failure = Failure(endpoint, why, retry=True, received=True, silent=True)
            self._note_fault(call, failure)
            self.switch_from(endpoint, failure)
        while (now := _clock.now()) < sent + LINGER and way.state(call) is not State.RETIRED:
            yield min(now + _LINGER_STEP, sent + LINGER)

    def _abandon(self, call: Call, connection: Connection, error: BaseException) -> None:
        """Close the connection of a failed try, unless a follower's read may only be slow."""
        is_read = call.kind.is_patient and call.lane is Lane.CALL and not call.copy
        if is_read and isinstance(error, TimeoutError):
            drain = partial(self._drain, call, connection, connection.receive)
            with suppress(RuntimeError):  # no thread starts while the program exits
                _fork.thread(drain).start()
                return
        connection.close()

    def _keep_open(self, connection: Connection) -> None:
        """Pool a connection that no call waits for. A node soon closes one without any request."""
        call = Call("GET", "/v1/status")
        self._drain(call, connection, partial(connection.send, *call.encode("")))

    def _drain(
        self, call: Call, connection: Connection, receive: Callable[[], HTTPResponse]
    ) -> None:
        """Discard a response, so that its connection can serve later calls."""
        connection.set_deadline(_clock.now() + LINGER)
        try:
            response = receive()
            self._read(connection, response)
        except (*NETWORK_ERRORS, Failure):
            connection.close()
        else:
            self._note_response(call, connection, response)

    def _read(self, connection: Connection, response: HTTPResponse) -> bytes:
        body = bytearray()
        try:
            # Read small parts, because without a length, read allocates all that it is asked for.
            while len(body) <= _MAX_ANSWER and (part := response.read(64 << 10)):
                body += part
            # With a limit, read doesn't complain if the body ends early.
            if response.length or len(body) > _MAX_ANSWER:
                raise OSError("the response is incomplete or too long")
        except (*NETWORK_ERRORS, ValueError) as error:
            connection.close()
            raise Failure(connection.endpoint, error, retry=True, received=True) from error
        self.pool.put_back(connection)
        return bytes(body)

    def _learn(self, endpoint: Endpoint, response: HTTPResponse, named: str) -> None:
        """Note the revision and the leader. named is the store that the response names, if any."""
        revision = response.headers.get("Fence-Revision", "")
        if revision.isdecimal() and response.headers.get("Idempotency-Replayed") != "true":
            seen, store_id = self.seen, named or self.latest_store()
            if not seen or store_id != seen.store_id or int(revision) >= seen.revision:
                self.seen = Seen(int(revision), store_id, Moment.now())
        if response.status >= 500 or response.status == 429:
            return  # this node may be wrong about the leader, too
        self.store.learn(endpoint, named)
        self._avoid_until.pop(endpoint, None)
        leader = response.headers.get("Fencekv-Leader", "")
        if leader == endpoint.url:
            self.current = endpoint
        # An answer can name any address, so secrets and data go only to the listed ones.
        elif listed := self._listed_by_url.get(leader):
            for each in self._addresses_of(listed):
                if time.monotonic() > self._avoid_until.get(each, -math.inf):
                    self.current = each
                    return
