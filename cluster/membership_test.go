package cluster

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// If this fails, a stranger can speak to a new node, and write its log before the leader does. Or the
// leader cannot reach the new node.
func TestWhoMaySpeakToNewNode(t *testing.T) {
	self, old, later := raft.ServerID("b"), raft.ServerID("a"), raft.ServerID("c")
	members := newMembership(self, "c1")
	members.first.Store(&[]string{string(old), string(self)})
	expects := func(when string, want ...raft.ServerID) {
		t.Helper()
		for _, id := range []raft.ServerID{old, later, "stranger"} {
			if got := members.expects(id); got != slices.Contains(want, id) {
				t.Errorf("%s, %s may speak: %v", when, id, got)
			}
		}
	}
	expects("before Raft starts")
	r := startRaft(t, string(self))
	members.raft.Store(r)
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
	r := startRaft(t, "a")
	servers := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}
	if err := r.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct { // our log ends with entry 1 of term 1
		from        raft.ServerID
		end         logEnd
		leads, want bool
	}{
		"a longer log":                    {from: "b", end: logEnd{1, 2}, want: true},
		"a newer term":                    {from: "b", end: logEnd{2, 1}, want: true},
		"the same log":                    {from: "b", end: logEnd{1, 1}},
		"a longer log of an older term":   {from: "b", end: logEnd{0, 9}},
		"a member that was removed since": {from: "removed", end: logEnd{9, 9}},
		"the new node itself":             {from: "new", end: logEnd{9, 9}},
		"this node leads":                 {from: "b", end: logEnd{9, 9}, leads: true},
	} {
		members := newMembership("a", "c1")
		members.raft.Store(r)
		if c.leads {
			members.lead.Store(&leadership{})
		}
		members.introductions.from[c.from] = introduction{c.end, []string{"new"}}
		if got := members.expects("new"); got != c.want {
			t.Errorf("%s: the new node may speak: %v", name, got)
		}
		if members.expects("stranger") {
			t.Errorf("%s: a stranger may speak", name)
		}
	}
}
