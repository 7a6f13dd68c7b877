"""If these fail, a mistake in a token or a condition lets a write through without it."""

import asyncio
import math
from collections.abc import Callable
from typing import Any

import fencekv
from fencekv import Check, Delete, Put
from support import Story

NOT_APPLIED = TypeError, fencekv.RefusedError


class Conditions(Story):
    def setUp(self) -> None:
        super().setUp()
        self.prefix, self.key = self.key + "/", self.key + "/a"
        self.other.put(self.key, "first")
        self.revision = self.other.put(self.key, "second").revision
        self.ops = [Put(self.prefix + "b", "new")]

    def calls(self, kv: Any) -> dict[str, Callable[[Any], Any]]:
        """Return a write for each place that takes a revision, a token or a condition."""
        prefix, key, ops = self.prefix, self.key, self.ops
        return {
            "put if_revision": lambda x: kv.put(key, "new", if_revision=x),
            "put token": lambda x: kv.put(key, "new", token=x),
            "delete if_revision": lambda x: kv.delete(key, if_revision=x),
            "delete token": lambda x: kv.delete(key, token=x),
            "put_with_ttl": lambda x: kv.put_with_ttl(key, "new", 60, if_revision=x),
            "Put": lambda x: kv.txn(prefix, [Put(key, "new", x)]),
            "Delete": lambda x: kv.txn(prefix, [Delete(key, x)]),
            "Check": lambda x: kv.txn(prefix, [*ops, Check(key, x)]),
            "txn tokens": lambda x: kv.txn(prefix, ops, tokens=x),
            "txn token": lambda x: kv.txn(prefix, ops, tokens=[x]),
            "txn unchanged": lambda x: kv.txn(prefix, ops, unchanged=x),
            "txn since": lambda x: kv.txn(prefix, ops, unchanged={prefix: x}),
            "rollback to": lambda x: kv.rollback(prefix, x),
            "rollback since": lambda x: kv.rollback(prefix, if_unchanged_since=x),
            "rollback tokens": lambda x: kv.rollback(prefix, tokens=x),
            "rollback token": lambda x: kv.rollback(prefix, tokens=[x]),
        }

    def assert_unchanged(self) -> None:
        revisions = {key: entry.revision for key, entry in self.other.tree(self.prefix).items()}
        self.assertEqual(revisions, {self.key: self.revision})

    def test_wrong_types_write_nothing(self) -> None:
        empty_tree = self.other.tree(self.prefix + "none/")
        for name, call in self.calls(self.other).items():
            for wrong in "", b"", "x", 0.0, math.nan, empty_tree:
                with self.subTest(name, value=wrong):
                    self.assertRaises(NOT_APPLIED, call, wrong)
        self.assert_unchanged()

    def test_revision_without_its_prefix(self) -> None:
        for revision in 0, self.revision:
            with self.assertRaisesRegex(TypeError, "unchanged can't be of type int"):
                self.other.txn(self.prefix, self.ops, unchanged=revision)
        self.assert_unchanged()

    def test_asyncio_and_leases(self) -> None:
        async def write() -> None:
            async with fencekv.AsyncClient(self.cluster.endpoints, timeout=45) as kv:
                async with kv.lock(self.prefix, ttl=3600) as lease:
                    for calls in self.calls(kv), self.calls(lease):
                        for name in "txn tokens", "txn unchanged", "rollback tokens":
                            with self.subTest(name), self.assertRaises(TypeError):
                                await calls[name]("")

        asyncio.run(write())
        self.assert_unchanged()

    def test_absent_values_are_no_mistake(self) -> None:
        for unchanged in None, False, {}, [], ():
            self.other.txn(self.prefix, self.ops, unchanged=unchanged)
        for tokens in [], [None], set(), iter(()):
            self.other.txn(self.prefix, self.ops, tokens=tokens)
        self.assertEqual(self.other.get(self.prefix + "b").version, 9)

    def test_digits_work_in_headers(self) -> None:
        with self.other.lock(self.key, ttl=3600) as lease:
            self.other.put(self.key, "new", token=str(lease.token), if_revision=str(self.revision))
        self.assertEqual(self.other.get(self.key).token, lease.token)
