"""Shares the process's limit of open files, so that a renewal always gets a connection."""

import enum
import errno
import os
import sys
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from itertools import islice

if sys.platform != "win32":
    import resource

POLL = 0.25  # seconds between two looks for a free file
_SPARES = 8  # for the copies of a renewal, and the lookup of a name

# By process, because the child of a fork may have closed the files and reused their numbers.
_spares: dict[int, deque[int]] = {}


class Lane(enum.Enum):
    """Calls that share connections. The value is the number of files that they leave to others."""

    RENEWAL = 0  # and whatever else keeps a lease or a registration
    CALL = 16
    WAIT = 32  # for a lock or an event. The holder must still be able to write and release

    __hash__ = object.__hash__  # each call needs it twice, and Enum's is written in Python


_full_until: dict[Lane, float] = {}  # so that hundreds of waiting threads don't all count


def has_room(lane: Lane, more: int) -> bool:
    """Report whether lane may open so many more files.

    Asking the system needs no mutex, and covers all clients. The highest numbers are used last.
    """
    limit = 0
    if sys.platform != "win32":
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    needed = min(lane.value, lane.value * limit // 128) + more if 0 < limit < 2**31 else 0
    free = filter(_is_free, reversed(range(limit)))
    return len(list(islice(free, needed))) == needed


def make_room(lane: Lane, close_idle: Callable[[], None]) -> None:
    """Raise OSError unless lane may open another file."""
    if time.monotonic() < _full_until.get(lane, 0):
        raise shortage()
    if has_room(lane, 1):
        return
    close_idle()
    if lane is Lane.RENEWAL:
        with suppress(LookupError):
            os.close(_spares[os.getpid()].pop())
    elif not has_room(lane, 1):
        _full_until[lane] = time.monotonic() + POLL
        raise shortage()


def shortage() -> OSError:
    return OSError(errno.EMFILE, os.strerror(errno.EMFILE))


def is_shortage(error: BaseException | None) -> bool:
    return isinstance(error, OSError) and error.errno == errno.EMFILE


def keep_spares() -> None:
    """Hold a few files, because the rest of the program knows nothing of lanes."""
    spares = _spares.setdefault(os.getpid(), deque())
    with suppress(OSError):
        while len(spares) < _SPARES:
            spares.append(os.open(os.devnull, os.O_RDONLY))


def _is_free(file: int) -> bool:
    try:
        os.get_inheritable(file)
    except OSError:
        return True
    return False
