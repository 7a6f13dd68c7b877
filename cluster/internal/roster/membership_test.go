package roster

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a stranger can speak to a new node, and write its log before the leader does. Or the
// leader cannot reach the new node.
func TestWhoMaySpeakToNewNode(t *testing.T) {
	self, old, later := raft.ServerID("b"), raft.ServerID("a"), raft.ServerID("c")
	node, start := idleRaft(t, self)
	members := NewMembership(node, "c1")
	members.First.Store(&[]string{string(old), string(self)})
	expects := func(when string, want ...raft.ServerID) {
		t.Helper()
		for _, id := range []raft.ServerID{old, later, "stranger"} {
			if got := members.Expects(id); got != slices.Contains(want, id) {
				t.Errorf("%s, %s may speak: %v", when, id, got)
			}
		}
	}
	expects("before Raft starts")
	r := start()
	expects("before there is a configuration", old)
	servers := []raft.Server{{ID: self, Address: "b"}, {ID: later, Address: "c"}}
	if err := r.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		t.Fatal(err)
	}
	expects("as a member", later)
}

// If this fails, a member that has missed a removal lets the removed node in again. Or a removed
// member leaves an accomplice behind.
func TestWhoseIntroductionCounts(t *testing.T) {
	node, start := idleRaft(t, "a")
	r := start()
	servers := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}
	if err := r.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct { // our log ends with entry 1 of term 1
		from        raft.ServerID
		end         raftfix.LogEnd
		leads, want bool
	}{
		"a longer log":                    {from: "b", end: raftfix.LogEnd{Term: 1, Index: 2}, want: true},
		"a newer term":                    {from: "b", end: raftfix.LogEnd{Term: 2, Index: 1}, want: true},
		"the same log":                    {from: "b", end: raftfix.LogEnd{Term: 1, Index: 1}},
		"a longer log of an older term":   {from: "b", end: raftfix.LogEnd{Term: 0, Index: 9}},
		"a member that was removed since": {from: "removed", end: raftfix.LogEnd{Term: 9, Index: 9}},
		"the new node itself":             {from: "new", end: raftfix.LogEnd{Term: 9, Index: 9}},
		"this node leads":                 {from: "b", end: raftfix.LogEnd{Term: 9, Index: 9}, leads: true},
	} {
		members := NewMembership(node, "c1")
		if c.leads {
			members.Lead.Store(&Leadership{})
		}
		members.introductions.from[c.from] = Introduction{c.end, []string{"new"}}
		if got := members.Expects("new"); got != c.want {
			t.Errorf("%s: the new node may speak: %v", name, got)
		}
		if members.Expects("stranger") {
			t.Errorf("%s: a stranger may speak", name)
		}
	}
}

// idleRaft returns a Raft that has no state, and a function to start it. It starts no election.
func idleRaft(t *testing.T, self raft.ServerID) (*raftfix.Raft, func() *raft.Raft) {
	t.Helper()
	id, key := nodetest.NewKey("n1")
	port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0", Self: id, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	life := lifetime.New()
	g := raftfix.New(raftfix.Config{
		Self: self, Life: life, Port: port, RTT: time.Second, Heartbeat: time.Hour, Logger: hclog.NewNullLogger(), Troubles: trouble.NewSet(life.Done),
		Stores: &storage.Stores{Log: raft.NewInmemStore(), Stable: raft.NewInmemStore(), Snapshots: raft.NewInmemSnapshotStore()},
	})
	return g, func() *raft.Raft {
		err := g.Start(raftfix.Hooks{
			Machine: struct{ raft.BatchingFSM }{}, OnState: func(raftfix.Handle, raft.RaftState) {}, OnLeader: func(raftfix.Handle, bool) {}, OnWrite: func(time.Duration) {},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = g.Running().Shutdown().Error() })
		return g.Running().(*raft.Raft)
	}
}
