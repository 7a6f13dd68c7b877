"""The current keys under a prefix, from reads and watches."""

import math
import os
import queue
import threading
import time
from collections.abc import Callable, Generator
from contextlib import closing, suppress
from dataclasses import replace
from typing import TypeVar

from . import _cancel, _log
from ._call import Call, Moment
from ._caller import Caller, backoff
from ._errors import CompactedError, Error, NotFoundError, UnavailableError
from ._hedge import TICK
from ._jobs import in_new_thread
from ._types import Entry, Event, Tree
from ._watch import Watch

_T = TypeVar("_T")

# client/follow_leased.go gives the reasons for these.
_GRACE = 10  # how long keys may be missing after a break
_AFTERMATH = 6  # how long after a break an expiry is still blamed on it
_PROBE_INTERVAL, _MAX_PROBE_GAP = 1.5, 3


class Follower:
    """A break is a restore, another store or a loss of contact. It ends with a read of all keys."""

    def __init__(
        self, caller: Caller, prefix: str, read: Callable[[str], Tree], keep_leased: bool
    ) -> None:
        self._caller = caller
        self._prefix = prefix
        self._read = read
        self._keep_leased = keep_leased
        self._keys: dict[str, Entry] = {}
        self._returned = -math.inf  # when the last break ended
        self._unconfirmed: set[str] = set()  # leased keys that were not written since it began

    def trees(self) -> Generator[Tree, None, None]:
        shown = None
        for revision, store_id in self._positions(lambda: False):
            if self._keys != shown:
                shown = dict(sorted(self._keys.items()))
                yield Tree(shown, revision, store_id)

    def every_tree(self, repeat: Callable[[], bool]) -> Generator[Tree, None, None]:
        """Also yield a tree if only its revision is new, and again while repeat is true."""
        for revision, store_id in self._positions(repeat):
            yield Tree(dict(sorted(self._keys.items())), revision, store_id)

    def documents(self, read: Callable[[str], bytes]) -> Generator[bytes, None, None]:
        """Yield each new document. The node builds it, so this client needs no rules for that."""
        known, shown = None, None
        with closing(self.trees()) as trees:
            for tree in trees:
                configured = [entry for entry in tree.values() if not entry.leased]
                if configured == known:
                    continue
                known = configured
                try:
                    text = _read_patiently(read, self._prefix)
                except NotFoundError:
                    if shown is None:
                        raise
                    _log.warning("%r has no configuration now, so the last one stays", self._prefix)
                    continue
                if text != shown:
                    shown = text
                    yield text

    def _positions(self, repeat: Callable[[], bool]) -> Generator[tuple[int, str], None, None]:
        while True:
            tree = _read_patiently(self._read, self._prefix)
            self._begin_with(tree)
            for revision in self._apply_changes(tree, repeat):
                yield revision, tree.store_id

    def _begin_with(self, tree: Tree) -> None:
        leased = {key: e for key, e in self._keys.items() if e.leased and self._keep_leased}
        self._keys = {key: replace(e, missing=True) for key, e in leased.items()} | dict(tree)
        self._unconfirmed = {key for key, entry in leased.items() if tree.get(key) == entry}
        self._returned = time.monotonic()

    def _apply_changes(self, tree: Tree, repeat: Callable[[], bool]) -> Generator[int, None, None]:
        """Yield the revision of the keys now and whenever they may have changed, until a break."""
        revision, pid = tree.revision, os.getpid()
        events: queue.SimpleQueue[Event | Exception] = queue.SimpleQueue()
        with Watch(self._caller, self._prefix, revision, tree.store_id) as watch, _Probe() as probe:
            in_new_thread(lambda: _pump(watch, events))
            if self._keep_leased:
                in_new_thread(lambda: probe.run(self._caller, self._prefix))
            yield revision
            while True:
                _cancel.check()
                arrived = _drain(events)
                if os.getpid() != pid:  # the watch has stayed with the parent
                    return
                if self._keep_leased and probe.has_failed():
                    return
                for event in arrived:
                    if isinstance(event, CompactedError):
                        return
                    if isinstance(event, Exception):
                        raise event
                    revision = event.revision
                    for entry in event.changes:
                        self._apply(entry)
                if self._drop_missing() or arrived or repeat():
                    yield revision

    def _apply(self, entry: Entry) -> None:
        blamed = entry.key in self._unconfirmed and time.monotonic() - self._returned < _AFTERMATH
        if not entry.deleted:
            self._keys[entry.key] = entry
        elif blamed and entry.expired:
            self._keys[entry.key] = replace(self._keys[entry.key], missing=True)
        else:
            self._keys.pop(entry.key, None)
        self._unconfirmed.discard(entry.key)

    def _drop_missing(self) -> bool:
        if time.monotonic() - self._returned < _GRACE:
            return False
        self._keys = {key: entry for key, entry in self._keys.items() if not entry.missing}
        self._returned, self._unconfirmed = math.inf, set()  # nothing is left of that break
        return True


class _Probe:
    """Notices a short outage. A watch can't, because it is silent for ten seconds at a time."""

    def __init__(self) -> None:
        self._heard = Moment.now()
        self._ended = threading.Event()

    def run(self, caller: Caller, prefix: str) -> None:
        while not self._ended.wait(_PROBE_INTERVAL) and not self.has_failed():
            with suppress(Error):
                caller.run(Call("GET", "/v1/kv", {"prefix": prefix or None, "limit": 1}))
                if not self.has_failed():
                    self._heard = Moment.now()

    def has_failed(self) -> bool:
        return self._heard.elapsed() > _MAX_PROBE_GAP

    def __enter__(self) -> _Probe:
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()


def _read_patiently(read: Callable[[str], _T], prefix: str) -> _T:
    pauses, warned = backoff(0.1, 2), False
    while True:
        try:
            return read(prefix)
        except (UnavailableError, CompactedError) as error:
            if not warned:
                _log.warning_of_follower(
                    "the follower of %r is cut off from the cluster: %s", prefix, error
                )
            warned = True
            _cancel.sleep(next(pauses))


def _pump(watch: Watch, events: queue.SimpleQueue[Event | Exception]) -> None:
    try:
        for event in watch:
            events.put(event)
    except Exception as error:
        events.put(error)


def _drain(events: queue.SimpleQueue[Event | Exception]) -> list[Event | Exception]:
    """Return all that has arrived, and wait briefly if that is nothing."""
    try:
        return [events.get(timeout=TICK), *(events.get() for _ in range(events.qsize()))]
    except queue.Empty:
        return []
