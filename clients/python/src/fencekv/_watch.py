"""The changes under a prefix, read from one stream after the other."""

import json
import time
from http.client import HTTPResponse
from typing import Any

from . import _clock, _fork, _log
from ._call import Call
from ._caller import Caller, backoff, final_error
from ._errors import describe
from ._failure import Failure, Skipped
from ._files import Lane
from ._retries import State, decide
from ._transport import NETWORK_ERRORS, Connection
from ._types import Event, parse_entry

_MAX_SILENCE = 30  # a node sends a bookmark every ten seconds
_MAX_EVENT = 16 << 20  # enough for the largest transaction


class Watch:
    """An iterator over changes. It neither misses nor repeats one when connections break.

    Attributes:
        revision: All changes up to here were returned. Pass it as `after` to continue later.
        store_id: The store that revision comes from. It is empty until a node has named one.
    """

    def __init__(self, caller: Caller, prefix: str, after: int, store_id: str = "") -> None:
        self.revision = after
        self.store_id = store_id
        self._caller = caller
        self._prefix = prefix
        self._endpoint = caller.nodes.home
        self._stream: tuple[Connection, HTTPResponse] | None = None
        self._closed = False

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Event:
        pauses, failures, state = backoff(0.05, 2), 0, State()
        while not self._closed:
            try:
                event = self._read_event()
            except Failure as failure:
                if self._closed:
                    break
                self._endpoint = self._caller.nodes.switch_from(self._endpoint, failure)
                endpoints = self._caller.nodes.endpoints
                state, (step, cause, _) = decide(state, Call("GET", ""), failure, endpoints, 1)
                if step == "fail":
                    raise final_error(cause) from cause.__cause__
                if (failures := failures + 1) == len(endpoints) + 1:
                    _log.warning_of_follower(
                        "the watch of %r is cut off from the cluster: %s", self._prefix, failure
                    )
                if not isinstance(failure, Skipped):
                    time.sleep(next(pauses))
                    _fork.halt_if_inherited()
                continue
            pauses, failures, state = backoff(0.05, 2), 0, State()
            # Other types come from a newer release, so their fields may mean anything.
            if event["type"] in ("change", "bookmark") and event["revision"] > self.revision:
                changes = tuple(map(parse_entry, event.get("changes", ())))
                self.revision = event["revision"]
                if changes:
                    return Event(self.revision, changes)
        self._stream = None
        raise StopIteration

    def close(self) -> None:
        """End the iteration. Another thread or a signal handler may call this."""
        self._closed = True
        if stream := self._stream:
            stream[0].interrupt()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _read_event(self) -> Any:
        connection, lines = self._stream = self._stream or self._open()
        try:
            if self._closed:  # while the stream was being opened
                connection.interrupt()
            connection.set_deadline(_clock.now() + _MAX_SILENCE)
            line = lines.readline(_MAX_EVENT)
            if not line.endswith(b"\n"):
                raise OSError("the stream broke off")
            event = json.loads(line)
            if event["type"] == "end":
                retry, why = event["code"] not in ("compacted", "forbidden"), describe(event)
                if retry:
                    self.revision = max(self.revision, event.get("revision", 0))
                raise Failure(self._endpoint, why, retry=retry, received=False, problem=event)
            return event
        except BaseException as error:  # also after Ctrl-C, which may have swallowed a line
            self._stream = None
            connection.close()
            if isinstance(error, (*NETWORK_ERRORS, ValueError)):
                raise Failure(self._endpoint, error, retry=True, received=False) from error
            raise

    def _open(self) -> tuple[Connection, HTTPResponse]:
        query = {"prefix": self._prefix, "after": self.revision}
        headers = {"Accept": "application/x-ndjson", "Fence-Store": self.store_id or None}
        call = Call("GET", "/v1/watch", query, headers, lane=Lane.WAIT, kind=self._caller.kind)
        self._caller.await_backoff(call, self._endpoint, _clock.now() + self._caller.try_timeout)
        deadline = _clock.now() + self._caller.try_timeout
        connection, response = self._caller.nodes.open(call, self._endpoint, deadline)
        self.store_id = self.store_id or response.headers.get("Fence-Store", "")
        return connection, response
