"""Blocking calls that run in threads while a task waits for them."""

import asyncio
import contextvars
import weakref
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextlib import suppress
from functools import partial
from typing import Generic, TypeVar

from . import _fork

_T = TypeVar("_T")

_CLEANUP_TIMEOUT = 5  # how long a cancelled wait for a job lingers; the thread continues after that


class Job(Generic[_T]):
    """A result that a thread sets. Cancelling a task that waits for it doesn't lose it."""

    def __init__(self) -> None:
        self.future: Future[_T] = Future()
        self._loop = asyncio.get_running_loop()
        self._done = asyncio.Event()
        self.future.add_done_callback(partial(_wake, self._loop, self._done))

    def start(self, function: Callable[[], _T]) -> Job[_T]:
        """Run function in a new thread, with the context variables of the task."""
        context = contextvars.copy_context()

        def run() -> None:
            try:
                self.future.set_result(context.run(function))
            except BaseException as error:
                self.future.set_exception(error)

        in_new_thread(run)
        return self

    async def result(self) -> _T:
        await self._done.wait()
        return self.future.result()

    async def finish(self) -> _T:
        """Like result, but a cancellation takes effect only after a wait for the job."""
        try:
            return await self.result()
        except asyncio.CancelledError:
            await self.linger()
            raise

    async def linger(self) -> None:
        """Wait for the job in a cancelled task, because the program may exit when the task ends."""
        timer = self._loop.call_later(_CLEANUP_TIMEOUT, self._done.set)
        while not self._done.is_set():
            with suppress(asyncio.CancelledError):  # the caller raises the first one
                await self._done.wait()
        timer.cancel()


class Block:
    """An async with block of the current task.

    GeneratorExit ends it in two cases. After aclose() of a generator, the end has to await its
    cleanup. If the garbage collector destroys the unfinished task, it must not await anything.
    """

    def __init__(self) -> None:
        task = asyncio.current_task()
        # Without a callback, the collector would clear this only after it has ended the block.
        self._task = weakref.ref(task, lambda _: None) if task else None
        self._finished = False  # a generator may outlive the task
        if task:
            task.add_done_callback(self._note_finish)

    def end(self, raised: type[BaseException] | None) -> bool:
        """Report whether the end of the block may await."""
        if task := self._task() if self._task else None:
            task.remove_done_callback(self._note_finish)
        if raised is not GeneratorExit:
            return True
        try:
            return bool(asyncio.current_task() and (task or self._finished))
        except RuntimeError:  # no loop runs
            return False

    def _note_finish(self, _: object) -> None:
        self._finished = True


def in_new_thread(function: Callable[[], None]) -> None:
    """Run a call that may wait for long. In a pool it would hold up the call that it waits for."""
    _fork.thread(function).start()


async def in_pool(pool: Executor, function: Callable[[], _T]) -> _T:
    """Run a short call with the context variables of the task. A cancellation loses the result."""
    loop, done = asyncio.get_running_loop(), asyncio.Event()
    future = pool.submit(contextvars.copy_context().run, function)
    future.add_done_callback(partial(_wake, loop, done))
    await done.wait()
    return future.result()


def _wake(loop: asyncio.AbstractEventLoop, done: asyncio.Event, _: object) -> None:
    with suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(done.set)
