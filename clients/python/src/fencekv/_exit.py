"""Tells an orderly end of a program from a crash. Only a crash may undo a rollout."""

import asyncio
import atexit
import dis
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, NoReturn

from ._cancel import Cancelled

_ORDERLY_CODES = None, 0, 128 + signal.SIGINT, 128 + signal.SIGTERM
_INTERRUPTIONS = KeyboardInterrupt, asyncio.CancelledError, Cancelled


def is_orderly(error: BaseException | None) -> bool:
    """Report whether code that ends with this exception, if any, was meant to end."""
    if isinstance(error, SystemExit):
        return error.code in _ORDERLY_CODES
    return error is None or isinstance(error, _INTERRUPTIONS)


def is_caller_orderly(failed: bool | None = None) -> bool:
    """Report False if the caller cleans up after a failure, as in a finally clause.

    If the caller has said whether it has failed, that decides.
    """
    if failed is not None:
        return not failed
    if is_orderly(sys.exc_info()[1]):
        return True
    # A signal handler also sees the exception of whatever code it has interrupted.
    handlers = map(signal.getsignal, (signal.SIGTERM, signal.SIGINT))
    codes = [getattr(handler, "__code__", None) for handler in handlers]
    return any(frame.f_code in codes for frame, _ in traceback.walk_stack(sys._getframe()))


def at_exit(end: Callable[[bool], None]) -> Callable[[], None]:
    """Call end when the program exits, with False after a failure. The result cancels that."""
    _Exit.observe()
    launchers = _multiprocessing_frames()

    def run() -> None:
        error = sys.exc_info()[1] or getattr(sys, "last_exc", None) or _Exit.uncaught()
        codes = [frame.f_locals.get("exitcode") for frame in launchers]
        end(is_orderly(error) and all(code in _ORDERLY_CODES for code in codes))

    def cancel() -> None:
        atexit.unregister(run)
        if finalizer:
            finalizer.cancel()

    atexit.register(run)
    children = sys.modules.get("multiprocessing.util")  # they may skip atexit
    finalizer = children and children.Finalize(None, run, exitpriority=0)
    return cancel


def may_have_been_told_to_stop() -> bool:
    """Report False at the exit if there was certainly neither a SIGTERM nor a Ctrl-C."""
    interrupted = isinstance(getattr(sys, "last_exc", None), KeyboardInterrupt)
    return interrupted or Sigterm.received or Sigterm.unobserved_handler() is not None


def _multiprocessing_frames() -> list[FrameType]:
    """Return the calls that run a child of multiprocessing, if this is one.

    They catch its exception before the exit, so only their variables show the failure.
    """
    if "multiprocessing.process" not in sys.modules:
        return []
    modules = "multiprocessing.process", "multiprocessing.spawn"
    frames = [frame for frame, _ in traceback.walk_stack(_main_frame())]
    return [frame for frame in frames if frame.f_globals.get("__name__") in modules]


def _main_frame() -> FrameType | None:
    return sys._current_frames().get(threading.main_thread().ident or 0)


class _Exit:
    """Wraps sys.exit, because Python doesn't tell the functions of atexit the exit code."""

    _last: SystemExit | None = None  # of the main thread
    _outermost: FrameType | None = None  # its first frame

    def __init__(self, original: Callable[[Any], NoReturn]) -> None:
        self._original = original

    @classmethod
    def observe(cls) -> None:
        if not isinstance(sys.exit, cls):
            sys.exit = cls(sys.exit)

    @classmethod
    def uncaught(cls) -> SystemExit | None:
        """Return the last exit, unless the program has caught it and then run to its end."""
        frame = cls._outermost
        if frame and dis.opname[frame.f_code.co_code[frame.f_lasti]].startswith("RETURN"):
            return None
        return cls._last

    def __call__(self, status: Any = None, /) -> NoReturn:
        try:
            self._original(status)
        except SystemExit as error:
            if threading.current_thread() is threading.main_thread():
                _Exit._last = error
                _Exit._outermost = [frame for frame, _ in traceback.walk_stack(sys._getframe())][-1]
            raise


class Sigterm:
    """Notes that the program's own handler of SIGTERM has run. Without one, it does nothing."""

    received = False

    def __init__(self, handler: Callable[[int, FrameType | None], object]) -> None:
        self._handler = handler

    @classmethod
    def observe(cls) -> None:
        handler = cls.unobserved_handler()
        if handler and threading.current_thread() is threading.main_thread():
            with _keeping_action(signal.SIGTERM):
                signal.signal(signal.SIGTERM, cls(handler)._handle)

    @classmethod
    def unobserved_handler(cls) -> Callable[[int, FrameType | None], object] | None:
        handler = signal.getsignal(signal.SIGTERM)
        if not callable(handler) or isinstance(getattr(handler, "__self__", None), cls):
            return None
        return handler

    def _handle(self, number: int, frame: FrameType | None) -> None:
        Sigterm.received = True
        self._handler(number, frame)


@contextmanager
def _keeping_action(number: int) -> Iterator[None]:
    """Undo what signal.signal changes in the kernel, which Python can't read.

    gunicorn and asyncio ask that SIGTERM interrupts no system call, and C code may have a handler.
    """
    try:
        import ctypes

        sigaction = ctypes.CDLL(None).sigaction
    except Exception:  # Windows, or a Python without ctypes
        yield
        return
    action = ctypes.create_string_buffer(1024)  # larger than any system's struct
    is_saved = sigaction(number, None, action) == 0
    yield
    if is_saved:
        sigaction(number, action, None)
