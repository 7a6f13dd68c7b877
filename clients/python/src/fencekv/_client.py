"""The client: its settings, its reads, and the way to locks and watches."""

import inspect
import json
import os
import socket
import sys
import time
from collections.abc import Callable, Generator, Iterable
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from typing import Any, Literal, TypeVar, overload

from ._cache import Cache
from ._call import Call, without_none
from ._caller import Caller, parse_fate
from ._config import Config, Options
from ._consumer import Consumer, Loop
from ._errors import CompactedError, Error
from ._files import Lane
from ._follow import Follower
from ._health import DEFAULT_WITHIN
from ._health_function import check_arguments
from ._history import Difference, History, Policy, parse_difference, parse_history, parse_policy
from ._lease import Lease, acquire
from ._login import Credential, Login
from ._nodes import Nodes
from ._pool import Pool
from ._register import Registration, registered_key
from ._report import Reporter
from ._report_key import ReportKey
from ._traffic import REPORT_TTL
from ._transport import Certificates, Endpoint, File
from ._turns import Turns
from ._types import Entry, Fate, Receipt, Request, Tree, parse_entry
from ._watch import Watch
from ._writer import Writer, encode_key, to_bytes

_T = TypeVar("_T")

_DAY = 86400
_TREE_TRIES = 5


class Client(Writer):
    """Talks to a cluster. It connects at the first call, and threads may share it.

    An argument that is None comes from the environment variable of the command line.

    Args:
        endpoints: The URLs of all nodes, as a list or with commas. FENCEKV_ADDR
        auth_token: Your secret. FENCEKV_AUTH_TOKEN
        auth_token_file: A file with your secret. It is read again when the secret is refused.
        login_token_file: A file with a token to log in with, such as that of a Kubernetes service
            account. It is read again for each login. FENCEKV_LOGIN_TOKEN_FILE, without a secret
        login_token: A function that returns such a token, of up to 64 KiB. Any thread may call it
            for a login, so it can't be async. It needs its own timeout.
        cacert: A file with the CAs to trust instead of the system's. FENCEKV_CACERT
        cert: A file with your client certificate. FENCEKV_CERT
        key: A file with its private key. FENCEKV_KEY
        allow_plaintext: Send the secret over http:// to other machines, too.
            FENCEKV_INSECURE_ALLOW_PLAINTEXT
        timeout: The seconds that a call may take with all its tries, apart from waiting for a lock
            and from pauses of your own process.
    """

    def __init__(
        self,
        endpoints: str | Iterable[str] | None = None,
        *,
        auth_token: str | None = None,
        auth_token_file: File = None,
        login_token_file: File = None,
        login_token: Callable[[], str] | None = None,
        cacert: File = None,
        cert: File = None,
        key: File = None,
        allow_plaintext: bool | None = None,
        timeout: float = 10,
    ) -> None:
        if auth_token and auth_token_file:
            raise ValueError("there are two credentials\nPass auth_token or auth_token_file.")
        if login_token_file and (auth_token or auth_token_file):
            raise ValueError("there are two credentials\nPass login_token_file or a secret.")
        if login_token is not None:
            if not callable(login_token) or inspect.iscoroutinefunction(login_token):
                raise TypeError("login_token is no plain function\nPass one that returns a str.")
            if auth_token or auth_token_file or login_token_file:
                raise ValueError("there are two credentials\nPass only login_token.")
            auth_token = login_token_file = ""  # ignore the environment
        _check_seconds("timeout", timeout, 0.001, _DAY)
        secret = "" if login_token_file else _setting(auth_token, "AUTH_TOKEN")
        if not secret.strip() and not auth_token_file:
            login_token_file = _setting(login_token_file, "LOGIN_TOKEN_FILE")
        has_credential = secret or auth_token_file or login_token_file or login_token
        cacert, cert, key = _setting(cacert, "CACERT"), _setting(cert, "CERT"), _setting(key, "KEY")
        if key and not cert:
            raise ValueError("there is a key, but no certificate\nPass cert as well.")
        if endpoints is None:
            endpoints = os.environ.get("FENCEKV_ADDR") or "http://127.0.0.1:8700"
        listed = _parse_endpoints(endpoints, "https" if cacert or cert else "http")
        plaintext = _setting(allow_plaintext, "INSECURE_ALLOW_PLAINTEXT") in (True, "true")
        for endpoint in listed:
            if has_credential and not plaintext and not endpoint.is_private():
                raise ValueError(
                    f"your credential would cross the network unencrypted to {endpoint.url}\n"
                    "Use https://. If a service mesh encrypts the traffic, pass allow_plaintext."
                )
        tls = any(endpoint.tls for endpoint in listed)
        self._pool = Pool(listed, Certificates(cacert, cert, key) if tls else None)
        login = Login(login_token_file, login_token) if login_token_file or login_token else None
        nodes = Nodes(listed, self._pool, Credential(secret, auth_token_file), login)
        self._turns: dict[int, Turns] = {}  # by process, because a fork has no threads
        super().__init__(Caller(nodes, timeout))

    def lock(
        self,
        resource: str,
        *,
        ttl: float = 15,
        wait: float = 0,
        grace: float | None = None,
        holder: str | None = None,
        fence: Literal["issue", "write"] = "issue",
        slots: int | None = None,
        key: str | None = None,
        value: bytes | str | None = None,
        content_type: str | None = None,
    ) -> Lease:
        """Take a lock, or raise LockHeldError. Use the result in a with statement.

        If no node answers or the wait is interrupted, this leaves the queue, and gives the lock
        back in case it was granted. UnknownOutcomeError means that even that failed. The lock may
        then stay held for one ttl. LeaseLostError means that the lease ended before you got it.

        Args:
            resource: A key, or a prefix that ends in a slash.
            ttl: The seconds that the lock stays held if your program dies.
            wait: The seconds to wait if somebody else has the lock.
            grace: The seconds that your work needs to stop. The lease counts as lost this long
                before its deadline. By default a tenth of ttl.
            holder: The name that others see. By default host:pid.
            fence: What makes the previous token stale: the grant, or your first write or touch.
            slots: Take the lowest free one of so many locks under the prefix, such as workers/3/.
            key: A key under the lock that is deleted when the lease ends. With slots, its name in
                the slot. By default the resource, if there is a value.
            value: What the grant writes to that key, with content_type.
        """
        grace = ttl / 10 if grace is None else grace
        _check_seconds("ttl", ttl, 1, _DAY)
        _check_seconds("wait", wait, 0, _DAY)
        _check_seconds("grace", grace, 0, ttl / 2)
        holder = holder or f"{socket.gethostname()}:{os.getpid()}"
        body = {"holder": holder, "ttlMs": round(ttl * 1000), "fence": fence}
        body.update(without_none({"slots": slots, **encode_key(key, value, content_type)}))
        until = time.monotonic() + wait if wait else None
        call = Call("POST", "/v1/acquire/" + resource, body=body, wait_until=until)
        call.lane = Lane.WAIT if wait else Lane.CALL
        lease = acquire(self._caller, resource, call, grace)
        if slots:
            lease.slot = int(lease.resource[len(resource):-1])
        return lease

    def put_with_ttl(
        self,
        key: str,
        value: bytes | str,
        ttl: float,
        *,
        if_revision: int | None = None,
        content_type: str | None = None,
        reason: str | None = None,
        now: bool = False,
        request: Request | None = None,
    ) -> Receipt:
        """Write a key that is deleted after ttl seconds. The options are those of put.

        Call it again to replace the value and restart the time. For a key that lives as long as
        your program, use register.
        """
        call = _put_with_ttl(key, value, ttl, content_type, if_revision)
        return self._write(replace(call, request=request), reason, now)

    def register(
        self,
        name: str,
        value: bytes | str,
        *,
        ttl: float = 5,
        content_type: str | None = None,
        on_error: Callable[[Error], object] | None = None,
    ) -> Registration:
        """List a key until you close the result, for example the address of a server.

        This returns at once, also if the store is down, and never gives up. A lost key is back
        within two seconds of the store's return.

        Args:
            name: The key. If it ends in a slash, the value or its hash completes it.
            ttl: The seconds that the key stays if your program dies.
            on_error: Is called in another thread when the store begins to refuse the key, or can't
                be reached for some seconds. By default that is logged as a warning.
        """
        key = registered_key(name, to_bytes(value))
        put = _put_with_ttl(key, value, ttl, content_type)
        turns = self._turns.setdefault(os.getpid(), Turns())
        return Registration(self._caller, turns, key, put, ttl, on_error)

    def get(self, key: str, *, revision: int | None = None, stale: bool = False) -> Entry:
        """Read a key, or raise NotFoundError.

        Args:
            revision: Read the value that the key had at this revision of the store.
            stale: Let a node answer from its own copy. That works without a leader, but may be old.
        """
        query = {"revision": revision, "consistency": "stale" if stale else None}
        store_id = None if revision is None else self._caller.nodes.latest_store() or None
        answer = self._caller.run(Call("GET", "/v1/kv/" + key, query, {"Fence-Store": store_id}))
        return Entry(
            key=key,
            value=answer.body,
            content_type=answer.headers["Content-Type"],
            revision=int(answer.headers["ETag"].strip('W/"')),
            version=int(answer.headers["Fence-Version"]),
            token=int(answer.headers.get("Fence-Token", 0)),
        )

    @overload
    def config(
        self,
        layers: str | Iterable[str],
        *,
        check: Callable[[dict[str, Any]], bool | None] | None = None,
        optional: str | Iterable[str] = (),
        name: str | None = None,
        cache: File = None,
        strict_cache: bool = True,
        on_change: Callable[[Any], object] | None = None,
        on_error: Callable[[Exception], object] | None = None,
        retry_check_for: float = 0,
        parse_float: Callable[[str], Any] = float,
        health: Callable[[], object] | None = None,
        healthy_within: float = DEFAULT_WITHIN,
    ) -> Config[Any]:
        ...

    @overload
    def config(
        self,
        layers: str | Iterable[str],
        *,
        check: Callable[[dict[str, Any]], _T],
        optional: str | Iterable[str] = (),
        name: str | None = None,
        cache: File = None,
        strict_cache: bool = True,
        on_change: Callable[[_T], object] | None = None,
        on_error: Callable[[Exception], object] | None = None,
        retry_check_for: float = 0,
        parse_float: Callable[[str], Any] = float,
        health: Callable[[], object] | None = None,
        healthy_within: float = DEFAULT_WITHIN,
    ) -> Config[_T]:
        ...

    def config(
        self,
        layers: str | Iterable[str],
        *,
        check: Callable[[dict[str, Any]], object] | None = None,
        optional: str | Iterable[str] = (),
        name: str | None = None,
        cache: File = None,
        strict_cache: bool = True,
        on_change: Callable[[Any], object] | None = None,
        on_error: Callable[[Exception], object] | None = None,
        retry_check_for: float = 0,
        parse_float: Callable[[str], Any] = float,
        health: Callable[[], object] | None = None,
        healthy_within: float = DEFAULT_WITHIN,
    ) -> Config[Any]:
        """Follow the typed document that some prefixes give together, as one consumer of rollouts.

        This returns once there is a value. If neither the store nor the cache has one that check
        accepts, it raises the store's error or that of check. After that, the last good value stays
        whatever happens.

        Args:
            layers: Prefixes that end in a slash. A later one overrides an earlier one. You need
                the right read on each, and rollout on the last.
            check: Gets each document, and returns the value for Config.current. With None or True,
                that is the document. An exception or False refuses it, and undoes its rollout.
            optional: Those of the layers that may be empty.
            name: What rollouts call this consumer. By default the program, host and process.
            cache: A file for the last good document, which only your user can read.
            strict_cache: Refuses a cache that was written for none of the client's endpoints, such
                as a copy from production.
            on_change: Gets each value after the first, in the follower's thread. An exception
                refuses it. The previous document is then checked again, and on_change gets that
                value. If that fails too, the consumer stays refused until a call succeeds.
            on_error: Gets refusals, outages and trouble with the cache, in any thread. By default
                they are logged as warnings.
            retry_check_for: Seconds, for a check that can fail for reasons that pass. A failed one
                is then repeated with a backoff, and rollouts see the refusal only after this time.
                The retries continue until the document changes. This call waits that long too,
                unless it can start from the cache.
            parse_float: As for document.
            health: Says whether the program works, so that a rollout undoes a change that breaks
                it. It runs every 5 s in a new thread. It fails with an exception, with False, with
                a response whose status is 400 or more, or after 3 s. Three failures in a row are
                reported as a refusal, until two checks in a row pass. The first call waits for
                running imports. Each call gives back what it has taken from Django, peewee and
                SQLAlchemy's scoped sessions. Config.stopping ends the checks.
            healthy_within: Seconds for the first pass of health after a start or a new value.
        """
        prefixes, pid = _as_list(layers), os.getpid()
        urls = list(dict.fromkeys(endpoint.url for endpoint in self._caller.nodes.endpoints))

        def new_reporter(warn: Callable[[Error], None] | None) -> Reporter:
            is_child = name and os.getpid() != pid
            return self._reporter(prefixes, f"{name}:{os.getpid()}" if is_child else name, warn)

        return Config(
            Options(
                caller=self._caller,
                new_reporter=new_reporter,
                layers=prefixes,
                optional=_as_list(optional),
                cache=Cache(cache, prefixes, urls, strict_cache) if cache else None,
                check=check,
                on_change=on_change,
                on_error=on_error,
                retry_check_for=retry_check_for,
                parse_float=parse_float,
                health=health,
                healthy_within=healthy_within,
            )
        )

    def document(
        self, prefix: str, *, stale: bool = False, parse_float: Callable[[str], Any] = float
    ) -> dict[str, Any]:
        """Read the keys under prefix as one typed document, or raise NotFoundError.

        The prefix ends in a slash. With parse_float=decimal.Decimal, no number is rounded.
        """
        text = _read_document(self._caller, prefix, stale)
        document: dict[str, Any] = json.loads(text, parse_float=parse_float)
        return document

    def follow_document(
        self, prefix: str, *, parse_float: Callable[[str], Any] = float
    ) -> Generator[dict[str, Any], None, None]:
        """Yield the document of prefix, and the newest one again whenever it differs.

        This outlasts outages like follow. An empty tree raises NotFoundError at the start, and is
        only logged later.
        """
        caller = self._caller.for_follower()
        follower = Follower(caller, prefix, partial(_read_current_tree, caller), keep_leased=False)
        with closing(follower.documents(partial(_read_document, caller))) as texts:
            for text in texts:
                yield json.loads(text, parse_float=parse_float)

    def tree(self, prefix: str, *, revision: int | None = None) -> Tree:
        """Read all keys that begin with prefix, as they are at one moment or were at a revision."""
        if revision is not None:
            return _read_tree(self._caller, prefix, revision)
        return _read_current_tree(self._caller, prefix)

    def changes(
        self,
        prefix: str,
        *,
        since: float | None = None,
        after: int | None = None,
        before: int | None = None,
        limit: int = 100,
        leased: bool | None = None,
    ) -> History:
        """List who changed the keys that begin with prefix, the newest change first.

        Args:
            since: Only the changes of the last so many seconds.
            after: Only those above this revision.
            before: Only those below this revision. Pass History.next to get the next page.
            leased: Whether to include the keys that expire. By default, they are left out.
        """
        query = {"prefix": prefix or None, "after": after, "before": before, "limit": limit}
        query["leased"] = None if leased is None else str(leased).lower()
        query["since"] = None if since is None else f"{since:f}s"
        return parse_history(self._caller.run(Call("GET", "/v1/history", query)).json())

    def diff(
        self, prefix: str, old: int, new: int | None = None, *, leased: bool | None = None
    ) -> list[Difference]:
        """Compare a tree at the revision old with new, or with now. May raise CompactedError."""
        query = {"prefix": prefix or None, "from": old, "to": new, "values": "true", "limit": 1000}
        query["leased"] = None if leased is None else str(leased).lower()
        found: list[Difference] = []
        store_id = self._caller.nodes.latest_store()
        while True:
            call = Call("GET", "/v1/diff", query, {"Fence-Store": store_id or None})
            answer = self._caller.run(call)
            page, store_id = answer.json(), answer.store_id()
            found.extend(map(parse_difference, page["keys"]))
            if not page.get("next"):
                return found
            query.update(after=page["next"], to=page["to"])

    def erase(
        self, key: str, *, reason: str | None = None, request: Request | None = None
    ) -> Receipt:
        """Drop all earlier values of a key. The current one stays, and backups keep the others."""
        return self._write(Call("POST", "/v1/erase/" + key, request=request), reason)

    def policies(self, prefix: str = "") -> list[Policy]:
        """List the retentions and quotas on, above and under a prefix that you may see."""
        answer = self._caller.run(Call("GET", "/v1/policies", {"prefix": prefix or None}))
        return [parse_policy(item) for item in answer.json()["policies"]]

    def set_policy(
        self,
        prefix: str,
        *,
        retention: float | None = None,
        max_bytes: int | None = None,
        max_keys: int | None = None,
        reason: str | None = None,
        request: Request | None = None,
    ) -> Receipt:
        """Change the retention or quota of a prefix. None leaves a setting, and 0 turns it off."""
        if retention:
            _check_seconds("retention", retention, 1, 3650 * _DAY)
        ms = None if retention is None else round(retention * 1000)
        body = without_none({"retentionMs": ms, "maxBytes": max_bytes, "maxKeys": max_keys})
        call = Call("PUT", "/v1/policies/" + prefix, body=body, request=request)
        return self._write(call, reason)

    def watch(self, prefix: str, *, after: int | None = None, store_id: str | None = None) -> Watch:
        """Watch the keys that begin with prefix, from now on or after a revision.

        Args:
            store_id: The store that after comes from. By default the one that the client last read
                from or wrote to. If another one responds, the watch raises CompactedError.
        """
        if after is None:
            page = self._caller.run(Call("GET", "/v1/kv", {"prefix": prefix or None, "limit": 1}))
            after, store_id = int(page.json()["storeRevision"]), store_id or page.store_id()
        elif store_id is None and after > 0:
            store_id = self._caller.nodes.latest_store()
        return Watch(self._caller, prefix, after, store_id or "")

    @overload
    def follow(
        self,
        prefix: str,
        *,
        keep_leased: bool = False,
        report: Callable[[Tree], object],
        name: str | None = None,
        health: Callable[[], object] | None = None,
        healthy_within: float = DEFAULT_WITHIN,
    ) -> Consumer: ...

    @overload
    def follow(
        self,
        prefix: str,
        *,
        keep_leased: bool = False,
        report: Callable[[Tree], object] | None = None,
        name: str | None = None,
        health: Callable[[], object],
        healthy_within: float = DEFAULT_WITHIN,
    ) -> Consumer: ...

    @overload
    def follow(
        self,
        prefix: str,
        *,
        keep_leased: bool = False,
        report: Callable[[Tree], object] | None = None,
        name: str | None = None,
        health: Callable[[], object] | None = None,
        healthy_within: float = DEFAULT_WITHIN,
    ) -> Generator[Tree, None, None]: ...

    def follow(
        self,
        prefix: str,
        *,
        keep_leased: bool = False,
        report: Callable[[Tree], object] | None = None,
        name: str | None = None,
        health: Callable[[], object] | None = None,
        healthy_within: float = DEFAULT_WITHIN,
    ) -> Generator[Tree, None, None]:
        """Yield the keys that begin with prefix, and the newest ones again after each change.

        This continues through outages, restores and a new cluster, and raises only refusals.

        Args:
            keep_leased: Keys that expire stay in the tree if such a break has removed them, with
                Entry.missing set, until they are back or 10 s have passed. To notice an outage,
                this reads one key every 1.5 s.
            report: Makes this a consumer, which rollouts wait for and admit in stages. It gets each
                tree first, and raises an exception to refuse it. Such a tree is not yielded.
                Any thread may close such a follower, which is an orderly end.
            name: What rollouts call this consumer. By default the program, host and process.
            health: As for config. It makes this a consumer even without report.
            healthy_within: As for config.
        """
        check_arguments(health, healthy_within)
        if report is None and health is not None:
            report = len  # accepts every tree
        caller = self._caller.for_follower()
        read = partial(_read_current_tree, caller)
        if report is None:
            return Follower(caller, prefix, read, keep_leased).trees()
        if not callable(report) or inspect.iscoroutinefunction(report):
            raise TypeError("report is no plain function\nPass one, or use AsyncClient.")
        reporter = self._reporter([prefix], name, None)
        if health is not None:
            reporter.add_check(health, healthy_within)
        return Consumer(Loop(caller, read, keep_leased, reporter, report))

    def _reporter(
        self, prefixes: list[str], name: str | None, on_error: Callable[[Error], object] | None
    ) -> Reporter:
        name = name or f"{os.path.basename(sys.argv[0])}@{socket.gethostname()}:{os.getpid()}"
        put = partial(_put_with_ttl, ttl=REPORT_TTL, content_type="application/json")
        register = partial(ReportKey, self._caller, on_error=on_error)
        return Reporter(prefixes, name, put, register)

    def fate(self, scope: str, request: Request) -> Fate:
        """Look up what became of a request. Its scope is its key, or that of its transaction.

        After NotFoundError the request may still be on its way. Only seal rules that out.
        """
        call = Call("GET", "/v1/requests/" + scope, request=Request(request.id))
        return parse_fate(self._caller.run(call))

    def seal(self, scope: str, request: Request) -> Fate:
        """Make sure that a request doesn't take effect from now on, and return what became of it.

        The state "sealed" means that it never took effect. The scope is the same as for fate.
        """
        return self._caller.seal(scope, request)

    def close(self) -> None:
        """Close the idle connections. This doesn't end leases, registrations or watches."""
        self._pool.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _read_document(caller: Caller, prefix: str, stale: bool = False) -> bytes:
    query = {"consistency": "stale" if stale else None}
    return caller.run(Call("GET", "/v1/document/" + prefix, query)).body


def _read_current_tree(caller: Caller, prefix: str) -> Tree:
    for _ in range(_TREE_TRIES - 1):
        with suppress(CompactedError):  # the revision or the whole store went between pages
            return _read_tree(caller, prefix)
    return _read_tree(caller, prefix)


def _read_tree(caller: Caller, prefix: str, revision: int | None = None) -> Tree:
    query = {"prefix": prefix or None, "values": "true", "limit": 1000, "revision": revision}
    entries: dict[str, Entry] = {}
    endpoint = None  # only the node of the first page keeps its revision for us
    store_id = "" if revision is None else caller.nodes.latest_store()
    while True:
        call = Call("GET", "/v1/kv", query, {"Fence-Store": store_id or None})
        answer = caller.run(call, first=endpoint)
        page, endpoint, store_id = answer.json(), answer.endpoint, answer.store_id()
        entries.update((item["key"], parse_entry(item)) for item in page["keys"])
        if not page.get("next"):
            return Tree(entries, page["storeRevision"], store_id)
        query.update(after=page["next"], revision=page["storeRevision"])


def _put_with_ttl(
    key: str,
    value: bytes | str,
    ttl: float,
    content_type: str | None,
    if_revision: int | None = None,
) -> Call:
    _check_seconds("ttl", ttl, 1, _DAY)
    lease = {"holder": "put with a TTL", "ttlMs": round(ttl * 1000), "replace": True}
    put = {"ifRevision": if_revision, **encode_key(key, value, content_type)}
    return Call("POST", "/v1/acquire/" + key, body=without_none({**lease, **put}))


def _as_list(prefixes: str | Iterable[str]) -> list[str]:
    return [prefixes] if isinstance(prefixes, str) else list(prefixes)


def _setting(argument: object, variable: str) -> Any:
    return os.environ.get("FENCEKV_" + variable, "") if argument is None else argument


def _parse_endpoints(urls: str | Iterable[str], scheme: str) -> list[Endpoint]:
    texts = map(str.strip, urls.split(",") if isinstance(urls, str) else urls)
    endpoints = dict.fromkeys(Endpoint.parse(text, scheme) for text in texts if text)
    if not endpoints:
        raise ValueError("there are no endpoints\nPass the URLs of the nodes, or set FENCEKV_ADDR.")
    return list(endpoints)


def _check_seconds(name: str, value: float, least: float, most: float) -> None:
    if not least <= value <= most:
        raise ValueError(f"{name}={value} is out of range\nUse {least:g} to {most:g} seconds.")
