"""If these fail, a program mixes the keys of two clusters, or a healthy cluster fails its write."""

import functools

import fencekv
from fencekv import Put, Request
from support import Remote, Story, fault, in_thread, shared_cluster, start_cluster, wait_for

PUT = "PUT /v1/kv/"


@functools.cache
def clusters() -> tuple[Remote, Remote]:
    """Return an older cluster and a newer one."""
    return shared_cluster(), start_cluster()


class Stores(Story):
    def begin_at(self, cluster: Remote) -> None:
        self.gate.do("reroute", {"endpoints": cluster.endpoints})
        self.kv = fencekv.Client(self.gate.endpoints, timeout=45)
        self.addCleanup(self.kv.close)

    def test_watch(self) -> None:
        """Go: TestWatchOfAnotherStore."""
        for i, (old, new) in enumerate((clusters(), clusters()[::-1])):
            key = f"{self.key}/{i}"  # a watch from 0 must get only one event
            self.begin_at(old)
            tree = self.kv.tree(key)
            fencekv.Client(new.endpoints).put(key, "new")
            running = self.kv.watch(key, after=0)
            self.kv.put(key, "old")
            next(running)
            self.gate.do("reroute", {"endpoints": new.endpoints})
            saved = fencekv.Client(self.gate.endpoints)
            for watch in (
                running,
                self.kv.watch(key, after=tree.revision),
                saved.watch(key, after=tree.revision, store_id=tree.store_id),
            ):
                error = self.raises(fencekv.CompactedError, next, watch)
                self.assertIn("was replaced", str(error))
            again = self.kv.tree(key)
            self.assertEqual(again[key].text, "new")
            self.assertNotEqual(again.store_id, tree.store_id)
            written = self.kv.put(key, "newer")
            with self.kv.watch(key, after=again.revision) as watch:
                self.assertEqual(next(watch).revision, written.revision)

    def test_tree(self) -> None:
        """Go: TestPagesOfAnotherStore."""
        old, new = clusters()
        self.kv.txn(self.key, [Put(f"{self.key}/{i:04}", "") for i in range(1001)])
        fencekv.Client(new.endpoints).put(self.key, "new")
        self.faults(fault("pass"), fault("hold-request"))
        reading = in_thread(self.kv.tree, self.key)
        wait_for(lambda: len(self.requests("GET /v1/kv")) == 2)
        self.gate.do("reroute", {"endpoints": new.endpoints})
        self.gate.do("release")
        self.assertEqual(list(reading.result()), [self.key])

    def test_base_of_another_store(self) -> None:
        """Go: TestBaseOfAnotherStore. The base is too high, so the store could run a copy twice."""
        older, newer = clusters()
        self.begin_at(newer)
        self.kv.put(self.key, "v")
        self.kv.close()  # or the cut would put the next write in doubt
        self.gate.do("reroute", {"endpoints": older.endpoints})
        written = self.kv.put(self.key, "v")
        self.assertLess(int(self.requests(PUT)[-1]["header"]["Request-Base"]), written.revision)

    def test_outdated_base(self) -> None:
        """Go: TestOutdatedBase."""
        node = {"Fencekv-Node": "n1"}
        behind = fault("answer", "GET", status=200, header=node, body='{"revision":5}')

        def put(*faults: object, **options: object) -> fencekv.Receipt:
            self.faults(behind, *faults)
            with fencekv.Client(self.gate.endpoints, timeout=45) as kv:
                return kv.put(self.key, "v", **options)

        put()
        self.raises(fencekv.UnknownOutcomeError, put, fault("lose-request", PUT))
        self.raises(fencekv.UnknownOutcomeError, put, request=Request("mine", 5))
        self.assertEqual(self.other.get(self.key).version, 1)
        late = self.other.lock(self.key)
        late.release()
        with self.other.lock(self.key):
            self.raises(fencekv.StaleOwnerError, put, token=late.token)
