"""The API for asyncio. It runs the blocking client in threads, and has none of its rules."""

import asyncio
import inspect
import math
import os
import threading
import time
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from functools import partial, wraps
from typing import Any, Concatenate, ParamSpec, TypeVar, cast, overload

from . import _exit
from ._async_config import AsyncConfig
from ._cancel import Scope, check
from ._client import Client
from ._consumer import Consumer
from ._errors import Error
from ._fork import check_interpreter
from ._health import DEFAULT_WITHIN
from ._health_function import check_arguments, on_running_loop
from ._jobs import Block, Job, in_pool
from ._lease import Lease
from ._read_ahead import ReadAhead
from ._register import Registration
from ._types import Event, Tree
from ._watch import Watch

_P = ParamSpec("_P")
_T = TypeVar("_T")

_MAX_CALLS = 64  # of one client at once; the others wait for their turn
_TICK = 0.05  # how often a sleeping task looks at its lease


class _Calls:
    """The threads for the short calls of a client and its leases."""

    def __init__(self) -> None:
        self._pools: dict[int, ThreadPoolExecutor] = {}  # by process, because a fork has no threads

    async def run(self, function: Callable[[], _T]) -> _T:
        if (pid := os.getpid()) not in self._pools:
            self._pools[pid] = ThreadPoolExecutor(_MAX_CALLS, "fencekv")
        scope = Scope()
        try:
            return await in_pool(self._pools[pid], partial(scope.run, function))
        except BaseException:
            scope.cancel()
            raise


def _awaitable(
    method: Callable[Concatenate[Any, _P], _T]
) -> Callable[Concatenate[Any, _P], Coroutine[Any, Any, _T]]:
    """Return a method of the blocking API as a coroutine, with the same arguments and help."""

    @wraps(method)
    async def call(self: Any, /, *args: _P.args, **options: _P.kwargs) -> _T:
        calls: _Calls = self._calls
        return await calls.run(partial(method, self._blocking, *args, **options))

    return call


def _deferred(
    method: Callable[Concatenate[Any, _P], Any], kind: Callable[[Callable[[], Any], _Calls], _T]
) -> Callable[Concatenate[Any, _P], _T]:
    """Return a method that only remembers its arguments. The result calls it when it is used."""

    def call(self: Any, /, *args: _P.args, **options: _P.kwargs) -> _T:
        return kind(partial(method, self._blocking, *args, **options), self._calls)

    signature = inspect.signature(method).replace(return_annotation=kind)
    vars(call).update(__signature__=signature)
    call.__name__ = method.__name__
    call.__doc__ = f"Like {method.__qualname__}. Use the result in an async with statement."
    return call


async def _iterate(endless: Generator[_T, None, None]) -> AsyncGenerator[_T, None]:
    """Yield the items of a blocking generator, and close it at the end."""
    check_interpreter()
    scope = Scope()
    try:
        while True:
            job = Job[Any]().start(partial(scope.run, endless.__next__))
            yield await job.result()
    finally:
        scope.cancel()
        job.future.add_done_callback(lambda _: endless.close())


async def _consume(
    follow: Callable[..., Generator[Tree, None, None]],
    report: Callable[[Tree], object],
    health: Callable[[], object] | None,
) -> AsyncGenerator[Tree, None]:
    """Like _iterate, but report runs in the event loop, and the end waits for the last report."""
    check_interpreter()
    loop, scope = asyncio.get_running_loop(), Scope()

    async def call(tree: Tree) -> None:
        if inspect.isawaitable(result := report(tree)):
            await result

    def use(tree: Tree) -> None:
        future = asyncio.run_coroutine_threadsafe(call(tree), loop)
        try:
            while not wait([future], _TICK).done:
                check()
            future.result()
        finally:
            future.cancel()

    def close() -> None:
        wait([job.future])
        trees._end(orderly)

    trees, orderly = cast(Consumer, follow(report=use, health=on_running_loop(health))), False
    try:
        with suppress(GeneratorExit):
            while True:
                reader = asyncio.current_task()
                job = Job[Any]().start(partial(scope.run, trees.__next__))
                yield await job.result()
        orderly = _has_left_orderly(reader)
    except asyncio.CancelledError:
        # asyncio.run also cancels the task that closes the generator of a reader that has crashed.
        orderly = _has_left_orderly(reader)
        raise
    finally:
        scope.cancel()
        await Job[None]().start(close).linger()


def _in_running_loop(function: Callable[[_T], object]) -> Callable[[_T], object]:
    """Return a function for any thread, which has the running loop call the given one."""
    loop = asyncio.get_running_loop()
    return lambda argument: loop.call_soon_threadsafe(function, argument)


def _has_left_orderly(reader: asyncio.Task[Any] | None) -> bool:
    """Report whether a task has closed its follower without a failure, or was cancelled."""
    if reader is None or reader is asyncio.current_task():
        return _exit.is_caller_orderly()
    if reader.done():
        return reader.cancelled()
    return reader.cancelling() > 0


class AsyncLease:
    """A Lease for asyncio. A thread renews it, so a busy event loop doesn't lose it."""

    def __init__(self, lease: Lease, calls: _Calls) -> None:
        self._blocking = lease
        self._calls = calls
        self.resource = lease.resource
        self.token = lease.token
        self.slot = lease.slot

    put = _awaitable(Lease.put)
    delete = _awaitable(Lease.delete)
    txn = _awaitable(Lease.txn)
    rollback = _awaitable(Lease.rollback)
    touch = _awaitable(Lease.touch)

    @property
    def deadline(self) -> float:
        """The time.monotonic() before which nobody else gets the lock, unless it is revoked."""
        return self._blocking.deadline

    @property
    def remaining(self) -> float:
        """The seconds until the deadline, or 0."""
        return self._blocking.remaining

    @property
    def held(self) -> bool:
        """Whether the work may continue. Once it is False, it stays False."""
        return self._blocking.held

    def check(self) -> None:
        """Raise LeaseLostError unless the lease is held. This sends no request."""
        self._blocking.check()

    async def sleep(self, seconds: float = math.inf) -> None:
        """Sleep like asyncio.sleep, but raise LeaseLostError when the lease is no longer held."""
        end = time.monotonic() + seconds
        while self.held:
            await asyncio.sleep(max(0, min(end - time.monotonic(), _TICK)))
            if time.monotonic() >= end:
                break
        self.check()

    async def release(self) -> None:
        """Give the lock back before the block ends, like Lease.release."""
        await Job[None]().start(self._blocking.release).finish()

    def __repr__(self) -> str:
        return repr(self._blocking)


class AsyncLock:
    """What AsyncClient.lock returns. async with takes the lock, and gives it back in any case.

    It can't be awaited. asyncio may drop the result of a cancelled await, and nobody would release
    that lease.
    """

    def __init__(self, take: Callable[[], Lease], calls: _Calls) -> None:
        self._take = take
        self._calls = calls
        self._leave = threading.Event()
        self._holding: Job[None] | None = None

    async def __aenter__(self) -> AsyncLease:
        if self._holding:
            raise RuntimeError("this lock was used before\nCall lock for each async with.")
        scope, grant = Scope(), Job[Lease]()
        self._holding = Job[None]().start(partial(self._hold, scope, grant))
        try:
            lease = await grant.result()
            self._block = Block()
            return AsyncLease(lease, self._calls)
        except BaseException as error:
            scope.cancel()
            self._leave.set()
            if isinstance(error, asyncio.CancelledError):
                await self._holding.linger()
            raise

    async def __aexit__(self, raised: type[BaseException] | None, *_: object) -> None:
        self._leave.set()
        if self._holding and self._block.end(raised):
            with suppress(*([Error] if raised else [])):  # the block's own error says more
                await self._holding.finish()

    def _hold(self, scope: Scope, grant: Job[Lease]) -> None:
        # One thread takes the lock and gives it back, so the release needs nothing from the loop.
        try:
            lease = scope.run(self._take)
        except BaseException as error:
            grant.future.set_exception(error)
            return
        with lease:
            grant.future.set_result(lease)
            self._leave.wait()


class AsyncRegistration:
    """A Registration for asyncio. A thread keeps it, so a busy event loop doesn't lose the key."""

    def __init__(self, registration: Registration) -> None:
        self._blocking = registration
        self.key = registration.key

    @property
    def listed(self) -> bool:
        """Whether the store has confirmed the key within its ttl. This sends no request."""
        return self._blocking.listed

    async def close(self) -> None:
        """Remove the key, like Registration.close. A cancellation doesn't prevent that."""
        await Job[None]().start(self._blocking.close).finish()

    async def __aenter__(self) -> AsyncRegistration:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return repr(self._blocking)


class AsyncWatch:
    """A Watch for asyncio. If the wait for an event is cancelled, the next wait gets that event.

    Attributes:
        revision: All changes up to here were returned. Pass it as `after` to continue later.
        store_id: The store that revision comes from.
    """

    def __init__(self, start: Callable[..., Watch], calls: _Calls) -> None:
        self.revision = 0
        self.store_id = ""
        self._start = start
        self._calls = calls
        self._reader: ReadAhead | None = None
        self._waiting = False
        self._closed = False

    async def __aenter__(self) -> AsyncWatch:
        await self._begin()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> AsyncWatch:
        return self

    async def __anext__(self) -> Event:
        if self._waiting:
            raise RuntimeError("another task reads this watch\nGive each task its own.")
        self._waiting = True
        try:
            event = await self._read(await self._begin())
        finally:
            self._waiting = False
        if event is None:
            raise StopAsyncIteration
        return event

    async def close(self) -> None:
        """End the iteration. Another task may call this."""
        self._stop()

    async def _begin(self) -> ReadAhead:
        if self._reader and self._reader.pid != os.getpid():  # its thread stays with the parent
            self._start = partial(self._start, after=self.revision, store_id=self.store_id)
            self._reader = None
        if not self._reader:
            watch = await self._calls.run(self._start)
            self._reader = ReadAhead(watch)
            self.revision, self.store_id = watch.revision, watch.store_id
        return self._reader

    async def _read(self, reader: ReadAhead) -> Event | None:
        if self._closed:
            return None
        result, self.revision, self.store_id, _ = await reader.take()
        if isinstance(result, BaseException):
            raise result
        return result

    def _stop(self) -> None:
        self._closed = True
        if self._reader:
            self._reader.watch.close()

    __del__ = _stop  # an async for leaves a thread that waits for the next event


class AsyncClient:
    """A Client for asyncio. It takes the same arguments, and raises the same errors.

        async with kv.lock("app/report", wait=60) as lease:
            await lease.put("app/report", await make_report())

    A cancelled task leaves the queue of a lock, or gives the lock back. In an outage, it waits up
    to 5 s for the first, and up to timeout for the second. A cancelled write is not tried again,
    and its outcome is unknown.
    """

    def __init__(self, endpoints: str | Iterable[str] | None = None, **options: Any) -> None:
        self._blocking = Client(endpoints, **options)
        self._calls = _Calls()

    lock = _deferred(Client.lock, AsyncLock)
    watch = _deferred(Client.watch, AsyncWatch)
    get = _awaitable(Client.get)
    document = _awaitable(Client.document)
    tree = _awaitable(Client.tree)
    put = _awaitable(Client.put)
    put_with_ttl = _awaitable(Client.put_with_ttl)
    delete = _awaitable(Client.delete)
    txn = _awaitable(Client.txn)
    changes = _awaitable(Client.changes)
    diff = _awaitable(Client.diff)
    rollback = _awaitable(Client.rollback)
    erase = _awaitable(Client.erase)
    policies = _awaitable(Client.policies)
    set_policy = _awaitable(Client.set_policy)
    fate = _awaitable(Client.fate)
    seal = _awaitable(Client.seal)

    def register(
        self,
        name: str,
        value: bytes | str,
        *,
        ttl: float = 5,
        content_type: str | None = None,
        on_error: Callable[[Error], object] | None = None,
    ) -> AsyncRegistration:
        """Like Client.register, but on_error runs in the event loop. Use it with async with."""
        report = on_error and _in_running_loop(on_error)
        return AsyncRegistration(
            self._blocking.register(
                name, value, ttl=ttl, content_type=content_type, on_error=report
            )
        )

    def follow(
        self,
        prefix: str,
        *,
        keep_leased: bool = False,
        report: Callable[[Tree], object] | None = None,
        name: str | None = None,
        health: Callable[[], object] | None = None,
        healthy_within: float = DEFAULT_WITHIN,
    ) -> AsyncGenerator[Tree, None]:
        """Like Client.follow, for async for. A cancellation ends it.

        report and health may be async.
        """
        check_arguments(None if callable(health) else health, healthy_within)
        if report is None and health is not None:
            report = len  # accepts every tree
        follow = partial(self._blocking.follow, prefix, keep_leased=keep_leased, name=name)
        if report is None:
            return _iterate(follow())
        if not callable(report):
            raise TypeError("report is no function\nPass one that takes a Tree.")
        return _consume(partial(follow, healthy_within=healthy_within), report, health)

    @overload
    def config(
        self,
        layers: str | Iterable[str],
        *,
        check: Callable[[dict[str, Any]], bool | None] | None = None,
        **options: Any,
    ) -> AsyncConfig[Any]:
        ...

    @overload
    def config(
        self, layers: str | Iterable[str], *, check: Callable[[dict[str, Any]], _T], **options: Any
    ) -> AsyncConfig[_T]:
        ...

    def config(self, layers: str | Iterable[str], **options: Any) -> AsyncConfig[Any]:
        """Like Client.config. Use the result in an async with statement.

        on_change and on_error run in the event loop, and may be async. check runs in a thread.
        An async health runs in the event loop, and a plain one in a thread.
        """
        return AsyncConfig(partial(self._blocking.config, layers), options)

    def follow_document(
        self, prefix: str, *, parse_float: Callable[[str], Any] = float
    ) -> AsyncGenerator[dict[str, Any], None]:
        """Like Client.follow_document, for async for. A cancellation ends it."""
        return _iterate(self._blocking.follow_document(prefix, parse_float=parse_float))

    async def close(self) -> None:
        """Close the idle connections. This doesn't end leases, registrations or watches."""
        self._blocking.close()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
