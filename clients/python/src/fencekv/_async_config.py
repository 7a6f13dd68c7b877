"""A Config for asyncio."""

import asyncio
import inspect
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from functools import partial
from typing import Any, Generic, TypeVar

from . import _exit
from ._cancel import Cancelled, Scope
from ._config import Config
from ._health_function import on_running_loop
from ._hedge import TICK
from ._jobs import Block, Job

_T = TypeVar("_T")

_SHUTDOWN_DELAY = 3  # seconds from the cancellation of all tasks to the end of the block


class AsyncConfig(Generic[_T]):
    """What AsyncClient.config returns. async with gets the first value, and ends the follower."""

    def __init__(self, start: Callable[..., Config[_T]], options: dict[str, Any]) -> None:
        self._start = start
        self._options = options
        self._blocking: Config[_T] | None = None
        self._following: Job[None] | None = None
        self._leave = threading.Event()
        self._orderly = True
        self._stopping = False

    @property
    def current(self) -> _T:
        """The last value that the program has accepted. This sends no request."""
        if not self._blocking:
            raise RuntimeError("this config has not started\nUse it with async with.")
        return self._blocking.current

    def stopping(self) -> None:
        """End the health checks, like Config.stopping. This is not async, and doesn't wait."""
        self._stopping = True
        if self._blocking:
            self._blocking.stopping()

    async def close(self, *, failed: bool | None = None) -> None:
        """Stop following before the block ends, like Config.close."""
        self._end(_exit.is_caller_orderly(failed))
        if self._following:
            await self._following.finish()

    async def __aenter__(self) -> AsyncConfig[_T]:
        if self._following:
            raise RuntimeError("this config was used before\nCall config for each async with.")
        for name in "on_change", "on_error":
            if callable(function := self._options.get(name)):
                loop = asyncio.get_running_loop()
                self._options[name] = partial(_call_in_loop, loop, self._leave, function)
        if (health := self._options.get("health")) is not None:
            self._options["health"] = on_running_loop(health)
            _exit.Sigterm.observe()  # the config starts in a thread, which can't do that
        scope, started = Scope(), Job[None]()
        follow = partial(self._follow, scope, started.future)
        self._following = Job[None]().start(follow)
        try:
            await started.result()
        except BaseException as error:
            scope.cancel()
            self._end(True)
            if isinstance(error, asyncio.CancelledError):
                await self._following.linger()
            raise
        self._block = Block()
        return self

    async def __aexit__(
        self, raised: type[BaseException] | None, error: BaseException | None, _: object
    ) -> None:
        self._end(_exit.is_orderly(error))
        if self._following and self._block.end(raised):
            await self._following.finish()

    def _end(self, orderly: bool) -> None:
        if not self._leave.is_set():
            self._orderly = orderly
            self._leave.set()

    def _follow(self, scope: Scope, started: Future[None]) -> None:
        # One thread starts and ends the follower, so a cancelled start leaves none behind.
        try:
            config = self._blocking = scope.run(partial(self._start, **self._options))
        except BaseException as error:
            started.set_exception(error)
            return
        if self._stopping:
            config.stopping()
        config._become_consumer()
        started.set_result(None)
        self._leave.wait()
        config._end(self._orderly)


def _call_in_loop(
    loop: asyncio.AbstractEventLoop,
    left: threading.Event,
    function: Callable[[Any], object],
    argument: object,
) -> None:
    """Wait for a function that may be async. The end of the loop is no refusal."""

    async def call() -> None:
        if inspect.isawaitable(result := function(argument)):
            await result

    if loop.is_closed():
        raise Cancelled
    future = asyncio.run_coroutine_threadsafe(call(), loop)
    while not future.done() and not loop.is_closed():
        wait([future], TICK)
    if future.cancelled() and not left.wait(_SHUTDOWN_DELAY) and loop.is_running():
        raise RuntimeError("the callback was cancelled")
    if not future.done() or future.cancelled():
        raise Cancelled
    future.result()
