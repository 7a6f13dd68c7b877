"""If these fail, a program reads something other than what was written, or misses a change."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from unittest import mock

import fencekv
from fencekv import Check, Delete, Put
from support import PATIENCE, Story, cli, fault, http, in_thread, outage, problem
from support import start_cluster, wait_for

WATCH = "GET /v1/watch"


class Keys(Story):
    def test_history(self):
        """Go: TestReviewedRollback."""
        tree = self.key + "/"
        a, b = tree + "a", tree + "b"
        self.kv.set_policy(tree, retention=3600, max_keys=2)
        good = self.kv.put(a, "good").revision
        self.kv.txn(tree, [Put(a, "bad"), Put(b, "new")], reason="why", unchanged={tree: good})
        with self.assertRaises(fencekv.RevisionMismatchError):
            self.kv.rollback(tree, good, if_unchanged_since=good)
        (change,) = self.kv.changes(tree, since=3600, after=good).changes
        self.assertEqual((change.reason, change.keys), ("why", {a: "update", b: "add"}))
        changed, added = self.kv.diff(tree, good)
        self.assertEqual((changed.old.text, changed.new.text, added.old), ("good", "bad", None))
        self.assertEqual(list(self.kv.tree(tree, revision=good)), [a])
        with self.kv.lock(tree) as lease:
            lease.rollback(tree)
        self.assertEqual(self.kv.diff(tree, good), [])
        changes = self.kv.changes(tree, after=good).changes
        self.assertEqual([change.rollback for change in changes], [True, False])
        (policy,) = self.kv.policies(tree)
        self.assertEqual((policy.retention, policy.max_keys, policy.keys), (3600, 2, 1))
        self.kv.erase(a)
        self.assertRaises(fencekv.CompactedError, self.kv.diff, tree, good)

    def test_now(self):
        """A kill switch must be stored as urgent, and no other write may be."""
        tree = self.key + "/"
        self.kv.put(tree + "a", "1", now=False)
        self.kv.put(tree + "a", "2", now=True)
        self.kv.txn(tree, [Put(tree + "b", "1")], now=True)
        self.kv.delete(tree + "b", now=True)
        with self.kv.lock(tree) as lease:
            lease.rollback(tree, now=True)
        refused = self.raises(fencekv.Error, self.kv.put_with_ttl, tree + "a", "3", 60, now=True)
        self.assertIn("Change-Now", str(refused))  # it would replace a lasting value
        history = http(f"{self.cluster.endpoints[0]}/v1/history?prefix={tree}")
        self.assertEqual([c.get("now") for c in history["changes"]], [True] * 4 + [None])

    def test_writes(self):
        """Go: TestWrites. Each way to read must give the same entry."""
        key = self.key + "/ü ?#%2F+&"
        watch, entries = self.kv.watch(key), []
        for value, kind in (b"\xff\0", None), (b"", None), ("é\n".encode(), "text/plain"):
            revision = self.kv.put(key, value, content_type=kind, reason="Łódź").revision
            kind = kind or "application/octet-stream"
            entries.append(fencekv.Entry(key, value, kind, revision, len(entries) + 1, 0))
            got = [self.kv.get(key), self.kv.tree(key)[key], *next(watch).changes]
            self.assertEqual(got, entries[-1:] * 3)
        self.assertIn("Łódź", cli("history", key, "--addr", self.cluster.endpoints[0]))
        self.assertEqual(self.kv.get(key, revision=entries[0].revision), entries[0])
        error = self.raises(fencekv.RevisionMismatchError, self.kv.put, key, "", if_revision=0)
        self.kv.delete(key, if_revision=error.current_revision)
        self.assertTrue(next(watch).changes[0].deleted)
        self.raises(fencekv.NotFoundError, self.kv.delete, key)
        self.raises(fencekv.LimitError, self.other.put, key, bytes(16 << 20))
        self.kv.put("_schema/" + self.key, '{"type":"integer"}')
        self.raises(fencekv.SchemaError, self.kv.put, key, "lots")

    def test_txn(self):
        """Go: TestTxn."""
        a, b, c = (f"{self.key}/{name}" for name in "abc")
        with self.kv.lock(a) as lease, self.kv.lock(b) as second:
            self.raises(fencekv.TokenError, lease.txn, a, [Put(a, ""), Put(b, "")])
            lease.txn(a, [Put(a, ""), Put(b, b"\xff")], tokens=[second.token])
            self.raises(fencekv.RevisionMismatchError, lease.txn, a, [Delete(a), Check(c, 1)])
            lease.txn(
                a, [Check(a, self.kv.get(a).revision), Put(c, "c", 0, "text/plain")], reason="why"
            )
            lease.txn(a, [Delete(a)])
        values = {key: entry.value for key, entry in self.kv.tree(self.key).items()}
        self.assertEqual(values, {b: b"\xff", c: b"c"})

    def test_tree_is_one_state(self):
        """Go: TestPages, TestAllReadsOneState, TestAllWithHotKey."""
        keys = [f"{self.key}/{i:04}" for i in range(1001)]
        written = self.kv.txn(self.key, [Put(key, "old") for key in keys])
        self.faults(problem("compacted", 410), fault("pass"), fault("hold-request"))
        reading = in_thread(self.kv.tree, self.key)
        wait_for(lambda: len(self.requests("GET /v1/kv")) == 3)
        for _ in range(12):  # more than the history keeps
            self.other.put(keys[-1], "new")
        self.gate.do("release")
        tree = reading.result()
        self.assertEqual(list(tree), keys)
        self.assertEqual((tree[keys[-1]].text, tree.revision), ("old", written.revision))

    def test_watch_reconnects(self):
        """Go: TestWatch, TestWatchReconnects."""
        self.kv.put(self.key, "before")
        watch = self.kv.watch(self.key)
        revisions = [self.other.put(self.key, str(i)).revision for i in range(5)]
        self.faults(fault("cut-answer", bytes=450, times=2), problem("not_ready", 503))
        with self.assertLogs("fencekv"):
            self.assertEqual([next(watch).revision for _ in revisions], revisions)
        with mock.patch("fencekv._watch._MAX_SILENCE", 0.1):
            streams, reading = len(self.requests(WATCH)), in_thread(next, watch)
            wait_for(lambda: len(self.requests(WATCH)) > streams)
        self.assertEqual(self.other.put(self.key, "last").revision, reading.result().revision)

    def test_unknown_events(self) -> None:
        """Go: TestUnknownEvents."""
        watch = self.kv.watch(self.key)
        written = self.other.put(self.key, "v")
        body = '{"type":"hint"}\n{"type":"hint","revision":9000000000000000,"changes":7}\n'
        self.faults(fault("answer", WATCH, status=200, header={"Fencekv-Node": "n1"}, body=body))
        self.assertEqual(next(watch).revision, written.revision)

    def test_close_wakes_reader(self):
        """Go: TestWatch."""
        with self.kv.watch(self.key) as watch:
            revision = self.other.put("elsewhere", "").revision
            reading = in_thread(list, watch)
            wait_for(lambda: watch.revision >= revision)
        self.assertEqual(reading.result(7), [])  # before the next bookmark

    def test_largest_txn(self):
        """Go: TestLargestTxnArrivesAtOnce."""
        with self.kv.watch("big/") as watch:
            self.kv.txn("big/", [Put(f"big/{i:04}", '"' * 1040) for i in range(4000)])
            self.assertEqual(len(next(watch).changes), 4000)

    def test_restore_ends_watch(self):
        """Go: TestWatchReconnects, TestFollowRestoredBackup."""
        (node,) = start_cluster().endpoints
        kv = fencekv.Client(node)
        with kv.watch("") as watch, tempfile.TemporaryDirectory() as folder:
            kv.put("k", "v")
            next(watch)
            cli("backup", folder + "/backup", "--addr", node)
            cli("restore", folder + "/backup", "--yes", "--addr", node)
            self.raises(fencekv.CompactedError, next, watch)

    def test_guide(self):
        """The examples of docs/develop/python.md print what the page says."""
        page = (Path(__file__).parents[3] / "docs/develop/python.md").read_text("utf-8")
        reference = (Path(__file__).parents[3] / "docs/reference/follow.md").read_text("utf-8")
        page += reference.split("\n## Python\n")[1].split("\n## ")[0]
        blocks = {"python": "", "": ""}
        for language, text in re.findall(r"```(\w*)\n(.*?)```", page, re.S):
            blocks[language] += text
        self.faults(fault("lose-request", "PUT /v1/kv/orders/17"), outage("PUT /v1/kv/orders/17"))
        environment = {**os.environ, "FENCEKV_ADDR": self.gate.endpoints[0].removeprefix("http://")}
        command = [sys.executable, "-c", blocks["python"]]
        with tempfile.TemporaryDirectory() as directory:  # for the cache
            output = subprocess.check_output(
                command, cwd=directory, env=environment, text=True, timeout=PATIENCE
            )
        self.assertEqual(output, blocks[""])
