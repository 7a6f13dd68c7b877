"""Checks fencekv.postgres. The lock reports/daily protects the table reports."""

import asyncio
import threading
import time
import unittest
from contextlib import closing
from typing import Any

import psycopg2

import fencekv
from fencekv import postgres

LOCK = "reports/daily"


def connect() -> Any:
    return psycopg2.connect("")


def write(name: str) -> str:
    """Return the SQLSTATE of a write."""
    with closing(psycopg2.connect("", application_name=name)) as db:
        try:
            with db:
                db.cursor().execute("UPDATE reports SET body = 'python'")
        except psycopg2.Error as error:
            return str(error.pgcode)
    return "00000"


class Register(unittest.TestCase):
    def setUp(self) -> None:
        self.kv = fencekv.Client(timeout=60)
        self.addCleanup(self.kv.close)

    def test_late_holder(self) -> None:
        with self.kv.lock(LOCK, ttl=3600) as a, postgres.register(a, connect) as name:
            self.assertEqual(write(name), "00000")
        self.assertEqual(write(name), "FK410")
        with self.kv.lock(LOCK, ttl=3600) as b, postgres.register(b, connect):
            self.assertEqual(write(name), "FK409")
            with self.assertRaises(fencekv.LeaseLostError), postgres.register(a, connect):
                self.fail("the late holder has started")

    def test_paused_reader(self) -> None:
        with self.kv.lock(LOCK, ttl=3600) as a, postgres.register(a, connect) as name:
            paused = psycopg2.connect("", application_name=name)
            paused.cursor().execute("SELECT * FROM reports")
        with self.kv.lock(LOCK, ttl=3600) as b, postgres.register(b, connect) as name:
            with closing(psycopg2.connect("", application_name=name)) as db:
                db.cursor().execute("SET lock_timeout = '60s'; TRUNCATE reports")
        self.assertRaises(psycopg2.Error, paused.commit)

    def test_pool_of_one(self) -> None:
        free, borrowed = threading.Semaphore(1), threading.Semaphore(0)

        class Pooled(psycopg2.extensions.connection):
            def close(self) -> None:
                super().close()
                free.release()

        def borrow() -> Any:
            self.assertTrue(free.acquire(timeout=60), "the pool stays empty")
            borrowed.release()
            return psycopg2.connect("", connection_factory=Pooled)

        with self.kv.lock(LOCK, ttl=3600) as lease, postgres.register(lease, borrow):
            for _ in range(4):  # for the tables, the token, the gaps, and older holders
                self.assertTrue(borrowed.acquire(timeout=60))
            borrow().close()

    def test_lost_responses(self) -> None:
        commits: list[None] = []

        class Lossy(psycopg2.extensions.connection):
            def commit(self) -> None:
                super().commit()
                if threading.current_thread() is not threading.main_thread():
                    return
                commits.append(None)
                if len(commits) % 2:
                    raise psycopg2.OperationalError("server closed the connection unexpectedly")

        with self.kv.lock(LOCK, ttl=3600) as lease:
            with postgres.register(
                lease, lambda: psycopg2.connect("", connection_factory=Lossy)
            ) as name:
                self.assertEqual(write(name), "00000")
            self.assertEqual((write(name), len(commits)), ("FK410", 4))

    def test_second_database_fails(self) -> None:
        with self.kv.lock(LOCK, ttl=3600) as lease:
            with self.assertRaises(psycopg2.errors.UndefinedFunction):
                with postgres.register(lease, connect, lambda: psycopg2.connect("dbname=postgres")):
                    self.fail("the work has started")
            self.assertEqual(write(f"fencekv:{lease.token}"), "FK410")

    def test_connection_instead_of_function(self) -> None:
        with self.kv.lock(LOCK, ttl=3600) as lease, closing(connect()) as db:
            self.assertRaises(TypeError, postgres.register, lease, db)

    def test_asyncio(self) -> None:
        async def work() -> None:
            async with fencekv.AsyncClient(timeout=60) as kv, kv.lock(LOCK, ttl=3600) as lease:
                async with postgres.register(lease, connect) as name:
                    self.assertEqual(write(name), "00000")
                self.assertEqual(write(name), "FK410")

        asyncio.run(work())

    def test_cancelled_task(self) -> None:
        cancelled = threading.Event()

        def connect_late() -> Any:
            cancelled.wait()
            return connect()

        async def work() -> None:
            async with fencekv.AsyncClient(timeout=60) as kv, kv.lock(LOCK, ttl=3600) as lease:
                with self.assertRaises(asyncio.TimeoutError):
                    await asyncio.wait_for(postgres.register(lease, connect_late).__aenter__(), 0.1)
                cancelled.set()
                end = time.monotonic() + 60
                while write(f"fencekv:{lease.token}") != "FK410":
                    self.assertLess(time.monotonic(), end, "the token is not retired")
                    await asyncio.sleep(0.02)

        asyncio.run(work())


unittest.main()
