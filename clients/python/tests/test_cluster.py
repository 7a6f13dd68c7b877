"""If these fail, a program stops or loses its lock when one node does."""

import fencekv
from clocks import timeouts_stopped_until
from support import PATIENCE, Remote, Story, fault, in_thread, problem, start_cluster, wait_for


class Cluster(Story):
    def with_leader(self, timeout=45):
        """Add a second way to the node, and name it as the leader. No election can change that."""
        leader = Remote(self.cluster.do("gate"))
        self.faults(fault("pass", times=-1, header={"Fencekv-Leader": leader.endpoints[0]}))
        return fencekv.Client(self.gate.endpoints + leader.endpoints, timeout=timeout), leader

    def test_failover(self):
        """Go: TestFailover, TestSilentLeaderAddress."""
        kv, leader = self.with_leader()
        leader.do("faults", [fault("lose-answer", "PUT", times=-1)])
        replayed = [kv.put(self.key, "v").replayed for _ in range(4)]
        self.assertEqual(replayed, [False, True, False, False])
        self.assertEqual(kv.get(self.key).version, 4)

    def test_tree_stays_at_one_node(self):
        """Go: TestAllStaysAtOneNode."""
        self.other.txn(self.key, [fencekv.Put(f"{self.key}/{i}", "") for i in range(1001)])
        kv, leader = self.with_leader()
        self.assertEqual(len(kv.tree(self.key)), 1001)
        self.assertEqual(leader.do("requests"), [])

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

    def test_frozen_leader(self):
        """Go: TestFailover. It accepts the connection, and never answers."""
        cluster = start_cluster(nodes=3)
        cluster.do("pause", leader := cluster.do("leader"))
        urls = [cluster.endpoints[leader["node"]], *cluster.endpoints]
        fencekv.Client(urls).put("k", "v")

    def test_no_leader_is_reported(self):
        """Go: TestNoLeaderIsReported."""
        kv, leader = self.with_leader(timeout=1)
        self.faults(problem("no_leader", 503, times=-1))
        leader.do("faults", [fault("lose-request", times=-1)])
        with timeouts_stopped_until(lambda: leader.do("requests")):
            error = self.raises(fencekv.UnavailableError, kv.get, "k")
        self.assertIn("no_leader", str(error))
