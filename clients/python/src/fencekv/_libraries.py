"""Gives back what database libraries keep for the thread or task of one health check.

Django, SQLAlchemy and peewee expect a framework to do that after each request. Without it, every
check takes another pooled connection, or leaves a transaction open. One lasting thread would be no
cure, because it would keep its dead connection after the database restarts.

This imports none of them, and touches only what the call itself has opened. Only Django can list
that, so a wrapper notes it for the others.
"""

import asyncio
import functools
import inspect
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from contextvars import ContextVar
from typing import Any, TypeVar

from . import _log, _shared_pools

_T = TypeVar("_T")


class _Call:
    """One call of a health check. owners are the names of the thread or task that only it uses."""

    def __init__(self, *owners: object) -> None:
        self.owners = owners
        self.closers: list[Callable[[], object]] = []

    def owns_thread(self) -> bool:
        return threading.get_ident() in self.owners


_call: ContextVar[_Call | None] = ContextVar("fencekv_libraries", default=None)
_wrapped: set[type] = set()


def call_and_release(function: Callable[[], _T]) -> _T:
    """Call a function in a thread that ends afterwards."""
    call = _begin(threading.get_ident(), threading.current_thread())
    try:
        return function()
    finally:
        for close in *call.closers, _close_django:
            with _logging_failure():
                close()


async def await_and_release(awaitable: Awaitable[object]) -> object:
    """Await in a task that ends afterwards."""
    call = _begin(asyncio.current_task())
    asgiref: Any = sys.modules.get("asgiref.sync")
    async with AsyncExitStack() as stack:
        if _has_django() and hasattr(asgiref, "ThreadSensitiveContext"):
            # Django's queries run in a thread. Without this, one thread would serve all checks.
            await stack.enter_async_context(asgiref.ThreadSensitiveContext())
            call.closers.append(asgiref.sync_to_async(_close_django))
        try:
            result = await awaitable
        finally:
            for close in call.closers:
                with _logging_failure():
                    if inspect.isawaitable(closing := close()):
                        await closing
    return result


def _begin(*owners: object) -> _Call:
    with _logging_failure():
        _wrap("peewee", "Database", "connect", _connect_peewee)
        _wrap("sqlalchemy.util", "ThreadLocalRegistry", "__call__", _get_scoped_session)
        _wrap("sqlalchemy.util", "ScopedRegistry", "__call__", _get_scoped_session)
        for module, class_name, method, forget in _shared_pools.KINDS:
            _wrap(module, class_name, method, functools.partial(_use_pool, forget))
    call = _Call(*owners)
    _call.set(call)
    return call


@contextmanager
def _logging_failure() -> Iterator[None]:
    """Keep our trouble with a library, as in closing a dead connection, from failing the check."""
    try:
        yield
    except Exception:
        _log.debug("can't clean up after the health check", exc_info=True)


def _wrap(module: str, class_name: str, name: str, in_check: Callable[..., object]) -> None:
    """Send the calls of a method through in_check, if they come from a health check."""
    kind: Any = getattr(sys.modules.get(module), class_name, None)
    if kind is None or kind in _wrapped:
        return
    _wrapped.add(kind)
    original = getattr(kind, name)

    @functools.wraps(original)
    def method(self: object, *args: object, **options: object) -> object:
        if call := _call.get():
            return in_check(call, self, functools.partial(original, self, *args, **options))
        return original(self, *args, **options)

    setattr(kind, name, method)


def _use_pool(
    forget: _shared_pools.Forget, _: _Call, pool: object, take: Callable[[], object]
) -> object:
    with _logging_failure():
        _shared_pools.note(pool, forget)
    return take()


def _connect_peewee(call: _Call, database: Any, connect: Callable[[], object]) -> object:
    has_opened = connect()
    is_private = call.owns_thread() and getattr(database, "thread_safe", False)
    if has_opened and is_private:
        call.closers.append(database.close)
    return has_opened


def _get_scoped_session(call: _Call, registry: Any, get: Callable[[], Any]) -> object:
    if registry.has():
        return get()
    session = get()
    scope = getattr(registry, "scopefunc", threading.get_ident)
    if scope() in call.owners:  # any other scope may be shared with requests
        call.closers += [registry.clear, lambda: session.close()]
    return session


def _has_django() -> bool:
    """Report False until Django has its settings, because a health check must not load them."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    has_connections = hasattr(sys.modules.get("django.db"), "connections")
    return has_connections and getattr(settings, "configured", False)


def _close_django() -> None:
    if _has_django():
        connections = sys.modules["django.db"].connections
        connections.close_all()
        for kind in map(type, connections.all(initialized_only=True)):
            if hasattr(kind, "_connection_pools"):
                _shared_pools.note(kind, _shared_pools.forget_django)
