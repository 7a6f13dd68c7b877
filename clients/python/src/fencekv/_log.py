"""The client's only way to its logger. A blocked log holds up no renewal and no report.

The client's threads relay their messages. A call of the program writes its own, because the log's
filters may need the thread-locals of that call.
"""

import atexit
import logging
import os
import select
import sys
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

from . import _fork
from ._relay import Relay, time_to_stall

_POLL = 0.02  # seconds

_logger = logging.getLogger("fencekv")
_relays: dict[int, Relay] = {}  # by process


def debug(message: str, *args: object, exc_info: bool = False) -> None:
    _send(logging.DEBUG, message, args, exc_info)


def warning(message: str, *args: object) -> None:
    _send(logging.WARNING, message, args, False)


def warning_of_follower(message: str, *args: object) -> None:
    """Warn in the program's loop, which rollouts wait for. So this relays if the log is blocked."""
    is_blocked = _own_relay().is_behind or _lacks_room(logging.WARNING)
    _send(logging.WARNING, message, args, False, is_blocked)


def exception(message: str, *args: object) -> None:
    _send(logging.ERROR, message, args, True)


def relay_to_on_error() -> Relay:
    """Return a relay for the program's on_error, which is likely to write to the log."""
    return Relay(partial(warning, "on_error was blocked, and has missed %d errors"))


def _send(
    level: int, message: str, args: tuple[object, ...], has_exception: bool, relays: bool = False
) -> None:
    if _logger.isEnabledFor(level):
        record = _new_record(level, message, args, sys.exc_info() if has_exception else None)
        if relays or _fork.is_own_thread():
            _own_relay().send(partial(_write, record))
        else:
            _logger.handle(record)


def _new_record(
    level: int, message: str, args: tuple[object, ...], error: Any
) -> logging.LogRecord:
    """Return a record with the time, thread and line of the code that has called this module."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals is globals():
        frame = frame.f_back
    file, function = frame.f_code.co_filename, frame.f_code.co_name
    return _logger.makeRecord(
        _logger.name, level, file, frame.f_lineno, message, args, error, function
    )


def _own_relay() -> Relay:
    if os.getpid() not in _relays:
        _relays.setdefault(os.getpid(), Relay(_write_drops))
        if children := sys.modules.get("multiprocessing.util"):  # they may skip atexit
            children.Finalize(None, _flush, exitpriority=-1)
    return _relays[os.getpid()]


def _write_drops(count: int) -> None:
    message = "the log was blocked, and has missed %d messages"
    _write(_new_record(logging.WARNING, message, (count,), None))


def _write(record: logging.LogRecord) -> None:
    """Wait outside of the handlers until their streams have room.

    A blocked write would keep the locks of the handler and the stream, which the exit needs. With
    gevent, it would stop all threads.
    """
    while _lacks_room(record.levelno):
        time.sleep(_POLL)
        _fork.halt_if_inherited()
    _logger.handle(record)


def _lacks_room(level: int) -> bool:
    return any(_is_full(handler) for handler in _handlers() if handler.level <= level)


def _handlers() -> Iterator[logging.Handler]:
    if logging.lastResort and not _logger.hasHandlers():
        yield logging.lastResort
    logger: logging.Logger | None = _logger
    while logger:
        yield from logger.handlers
        logger = logger.parent if logger.propagate else None


def _is_full(handler: Any) -> bool:
    try:
        return not select.select([], [handler.stream.fileno()], [], 0)[1]
    except Exception:  # it has no file, or one that select doesn't support
        return False


def _flush() -> None:
    if relay := _relays.get(os.getpid()):
        relay.flush()
    for handler in _handlers():
        _unlock(handler)


def _unlock(handler: logging.Handler) -> None:
    """Replace a lock that a stalled relay may hold, because the end of logging waits for it."""
    timeout = time_to_stall()
    if timeout is None or not handler.lock:
        return
    if handler.lock.acquire(timeout=timeout):
        handler.lock.release()
    else:
        handler.createLock()


# The newest function runs first. So this follows the farewells of reports, and precedes the end of
# logging.
atexit.register(_flush)
