"""If these fail, a program stops or loses its lock when one node does."""

import fencekv
from support import PATIENCE, Story, fault, in_thread, problem, start_cluster, wait_for


class Cluster(Story):
    options = {"nodes": 3}

    def follower_first(self):
        leader = self.cluster.do("leader")["node"]
        urls = self.gate.endpoints
        return fencekv.Client(urls[leader + 1 :] + urls[: leader + 1], timeout=45), leader

    def test_failover(self):
        """Go: TestFailover, TestSilentLeaderAddress."""
        kv, leader = self.follower_first()
        follower = (leader + 1) % 3
        named = fault("pass", times=-1, header={"Fencekv-Leader": self.gate.endpoints[leader]})
        self.faults(fault("lose-answer", "PUT", node=leader, times=-1), named)
        for _ in range(4):
            kv.put(self.key, "v")
        nodes = [r["node"] for r in self.requests("PUT")]
        self.assertEqual(nodes, [follower, leader, follower, follower, follower])
        self.assertEqual(kv.get(self.key).version, 4)

    def test_tree_stays_at_one_node(self):
        """Go: TestAllStaysAtOneNode."""
        self.other.txn(self.key, [fencekv.Put(f"{self.key}/{i}", "") for i in range(1001)])
        self.assertEqual(len(self.follower_first()[0].tree(self.key)), 1001)
        first, second = (r["node"] for r in self.requests("GET") if r["status"] == 200)
        self.assertEqual(first, second)

    def test_worker_over_faults(self):
        """Go: TestClientOverFaults, TestLeaseIsKept."""
        cluster = start_cluster(nodes=3)
        kv = fencekv.Client(cluster.endpoints, timeout=PATIENCE)
        watch, revisions, done = kv.watch("k"), [], False

        def write():
            while not done:
                revisions.append(lease.put("k", "v").revision)

        def await_progress():
            goal = len(revisions) + 20
            wait_for(lambda: len(revisions) > goal or any(w.done() for w in writers))

        with kv.lock("k", ttl=12) as lease, watch:
            first_deadline = lease.deadline
            events, writers = in_thread(list, watch), [in_thread(write) for _ in range(3)]
            try:
                await_progress()
                cluster.do("kill", leader := cluster.do("leader"))
                await_progress()
                cluster.do("start", leader)
                cluster.do("stop", leader := cluster.do("leader"))
                await_progress()
            finally:
                done = True
            for writer in writers:
                writer.result()
            wait_for(lambda: lease.deadline > first_deadline + 1)
            wait_for(lambda: watch.revision >= max(revisions))
        self.assertEqual(kv.get("k").version, len(revisions))
        self.assertEqual([event.revision for event in events.result()], sorted(revisions))

        cluster.do("kill", cluster.do("leader"))
        self.assertEqual(kv.get("k", stale=True).text, "v")
        dead = fencekv.Client(cluster.endpoints[leader["node"]], timeout=0.1)
        self.raises(fencekv.UnavailableError, dead.put, "x", "", request=fencekv.Request("x"))

    def test_frozen_node(self):
        """Go: TestFailover. A node accepts the connection, and never answers."""
        follower = {"node": (self.cluster.do("leader")["node"] + 1) % 3}
        urls = [self.cluster.endpoints[follower["node"]], *self.cluster.endpoints]
        self.cluster.do("pause", follower)
        self.addCleanup(self.cluster.do, "resume", follower)
        fencekv.Client(urls, timeout=5).put(self.key, "v")

    def test_no_leader_is_reported(self):
        """Go: TestNoLeaderIsReported."""
        self.faults(problem("no_leader", 503, node=0, times=-1), fault("lose-request", times=-1))
        kv = fencekv.Client(self.gate.endpoints, timeout=1)
        self.assertIn("no_leader", str(self.raises(fencekv.UnavailableError, kv.get, "k")))
