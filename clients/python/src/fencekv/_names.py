"""The addresses of the names in the endpoints. Each counts as an endpoint.

Each new connection looks its name up, so a change in DNS needs no restart. The rules for trouble
are those of internal/sys/lookup:

1. A name has one lookup at a time, which outlives the try that began it.
2. A slow lookup's answer also serves the tries of the next seconds.
3. While a lookup is slow, or if it fails, a try with TLS gets the last good addresses. That ends
   with "no such name".
4. An answer replaces those addresses, however late it is.
"""

import copy
import ipaddress
import math
import os
import queue
import socket
import time
from collections.abc import Iterable
from contextlib import suppress
from functools import partial

from . import _cancel, _clock, _fork

_MAX_ADDRESSES = 32  # of one name
_SLOW_AFTER = 0.2
_LAPSE_AFTER = 60  # then a lookup that hangs doesn't hold up the next one
_CANCEL_POLL = 0.1
_NO_SUCH_NAME = socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME)


class SlowLookup(TimeoutError):
    """A lookup has not ended in time. It continues."""


LOOKUP_ERRORS = socket.gaierror, SlowLookup


class Names:
    def __init__(self, hosts: Iterable[str]) -> None:
        self._names = {host: _Name(host) for host in hosts if not _is_address(host)}

    def count(self, host: str) -> int:
        """Return how many addresses host had at the last lookup, or 0 before the first."""
        return len(self._names[host].addresses) if host in self._names else 1

    def resolve(self, host: str, timeout: float, *, verified: bool) -> list[str]:
        """Return at least one address. verified says that TLS will check who has it now."""
        if not (name := self._names.get(host)):
            return [host]
        if not (lookup := name.look_up()):
            return name.addresses
        deadline = _clock.now() + timeout
        lookup.wait(min(deadline, _clock.now() + _SLOW_AFTER - lookup.age()))
        has_fallback = verified and name.exists
        if not lookup.done and not has_fallback:
            for other in self._names.values():  # or the call would wait for each name in turn
                other.look_up()
            lookup.wait(deadline)
        if (error := lookup.error) and not has_fallback:
            raise copy.copy(error)  # each try needs its own traceback
        return name.addresses


class _Name:
    """Threads share it without a mutex. Each field is replaced as a whole."""

    def __init__(self, host: str) -> None:
        self.addresses: list[str] = []  # the last good ones
        self.exists = False  # it has addresses, and DNS has not denied the name since
        self._host = host
        self._fresh_until = -math.inf
        self._lookups: dict[int, _Lookup] = {}  # by process, because a fork has no threads

    def look_up(self) -> _Lookup | None:
        """Return the lookup to wait for, or None if the last answer is still fresh."""
        running = self._lookups.get(os.getpid())  # first, because it may end at any moment
        if time.monotonic() < self._fresh_until:
            return None
        new = _Lookup(self._host)
        lookup = running or self._lookups.setdefault(os.getpid(), new)
        if lookup.age() > _LAPSE_AFTER:
            lookup = self._lookups[os.getpid()] = new
        if lookup is new:
            try:  # getaddrinfo has no timeout
                _fork.thread(partial(self._run, new), f"look up {self._host}").start()
            except RuntimeError:  # no thread starts while the program exits
                self._run(new)
        return lookup

    def _run(self, lookup: _Lookup) -> None:
        try:
            found = socket.getaddrinfo(self._host, None, 0, socket.SOCK_STREAM)
            self._accept([str(address[0]) for *_, address in found], lookup.age())
            lookup.error = None
        except OSError as error:
            lookup.error = error
            if isinstance(error, socket.gaierror) and error.errno in _NO_SUCH_NAME:
                self.exists = False
        finally:
            _fork.halt_if_inherited()
            if self._lookups.get(os.getpid()) is lookup:
                self._lookups.pop(os.getpid(), None)
            lookup.finish()

    def _accept(self, found: list[str], took: float) -> None:
        # Known addresses keep their order, because many DNS servers shuffle their answers.
        kept = [address for address in self.addresses if address in found]
        self.addresses = list(dict.fromkeys(kept + found))[:_MAX_ADDRESSES]
        self.exists = True
        if took >= _SLOW_AFTER:
            self._fresh_until = time.monotonic() + 2 * min(took, _LAPSE_AFTER)


class _Lookup:
    def __init__(self, host: str) -> None:
        self.done = False
        # For a try that stops waiting now.
        self.error: OSError | None = SlowLookup(f"the lookup of {host} timed out")
        self._began = time.monotonic()
        self._waiters: set[queue.SimpleQueue[None]] = set()  # an Event would have a mutex

    def age(self) -> float:
        return time.monotonic() - self._began

    def wait(self, deadline: float) -> None:
        wake: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._waiters.add(wake)
        try:
            while not self.done and (left := deadline - _clock.now()) > 0:
                with suppress(queue.Empty):
                    wake.get(timeout=_clock.announce(min(left, _CANCEL_POLL)))
                _fork.halt_if_inherited()
                _cancel.check()
        finally:
            self._waiters.discard(wake)

    def finish(self) -> None:
        self.done = True
        for wake in self._waiters.copy():
            wake.put(None)


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
