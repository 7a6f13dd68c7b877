"""Keeps the children of a fork from using the pooled connections of a health check.

A server that forks opens no connection before it does, but its health check may. Two workers on
one connection would get each other's responses. So the child forgets what is in each pool that a
check has used. It closes nothing, because that would end the parent's session, too.

Most libraries have no public way to do that.
"""

import os
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any

# Empties a pool, and returns what it had.
Forget = Callable[[Any], object]

_used: weakref.WeakKeyDictionary[Any, Forget] = weakref.WeakKeyDictionary()
_inherited: list[object] = []  # a destructor would close them


def note(pool: object, forget: Forget) -> None:
    _used[pool] = forget


def forget_django(backend: Any) -> object:
    pools = dict(backend._connection_pools)
    backend._connection_pools.clear()
    return pools


def _forget_sqlalchemy(engine: Any) -> object:
    pool = engine.pool
    if hasattr(pool, "checkedin"):  # the other pools may hold a database that is only in memory
        engine.pool = pool.recreate()
    return pool


def _forget_urllib3(pool: Any) -> object:
    places = pool.pool.queue
    connections = list(places)
    for index in range(len(places)):
        places[index] = None  # a free place
    return connections


def _forget_list(name: str) -> Forget:
    def forget(pool: Any) -> object:
        connections = getattr(pool, name)
        setattr(pool, name, [])
        return connections

    return forget


# The module, the class, its method that takes a connection, and how to empty it.
KINDS: list[tuple[str, str, str, Forget]] = [
    ("sqlalchemy.engine", "Engine", "raw_connection", _forget_sqlalchemy),
    ("playhouse.pool", "PooledDatabase", "_connect", _forget_list("_connections")),
    ("psycopg2.pool", "SimpleConnectionPool", "getconn", _forget_list("_pool")),
    ("psycopg2.pool", "ThreadedConnectionPool", "getconn", _forget_list("_pool")),
    ("urllib3", "HTTPConnectionPool", "_get_conn", _forget_urllib3),  # also for requests
    ("httpcore", "ConnectionPool", "handle_request", _forget_list("_connections")),  # for httpx
]


def _enter_child() -> None:
    for pool, forget in list(_used.items()):
        with suppress(Exception):  # the pool is closed, or of an unknown version
            _inherited.append(forget(pool))
    _used.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_enter_child)
