package nodes_test

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

var (
	n1, n2, n3 = nodes.Target{URL: "n1"}, nodes.Target{URL: "n2"}, nodes.Target{URL: "n3"}

	write  = nodes.Routing{}
	follow = nodes.Routing{Prefer: nodes.SameNode, Traffic: traffic.Patient}

	errRefused = &fault.Error{Err: syscall.ECONNREFUSED}
)

// newChooser returns a Chooser whose client trusts every leader, and is connected to it.
func newChooser(urls ...string) *nodes.Chooser {
	return nodes.New(nodes.Config{
		URLs: urls, Trusts: func(leader string) string { return leader }, IsConnected: func(nodes.Target) bool { return true },
	})
}

// wantRound checks the targets of one round of tries.
func wantRound(t *testing.T, c *nodes.Chooser, r nodes.Routing, want ...nodes.Target) {
	t.Helper()
	var tried []nodes.Target
	for last := false; !last; {
		next, _ := c.Next(r, tried)
		last = c.IsLast(r, tried, next)
		tried = append(tried, next)
	}
	if !slices.Equal(tried, want) {
		t.Errorf("the tries go to %v, want %v", tried, want)
	}
}

// If this fails, writes take a detour, or the leader gets the watches of a whole fleet.
func TestOnlyWritesFollowTheLeader(t *testing.T) {
	c := newChooser("n1", "n2", "n3")
	c.Learn(n1, "ours", "n3")
	wantRound(t, c, write, n3, n1, n2)
	wantRound(t, c, follow, n1, n2, n3)
}

// If this fails, many calls that fail together skip a healthy node.
func TestFailuresAtOneTargetSwitchOnce(t *testing.T) {
	c := newChooser("n1", "n2", "n3")
	c.SwitchFrom(n1, fault.ErrLoginToken)
	wantRound(t, c, write, n1, n2, n3)
	c.SwitchFrom(n1, errRefused)
	c.SwitchFrom(n1, errRefused)
	wantRound(t, c, write, n2, n3, n1)
}

// If this fails, a write waits for a leader that a firewall hides, or never goes to one that works.
func TestUnlistedLeaderNeedsAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *nodes.Chooser
		connected := make(chan struct{})
		c = nodes.New(nodes.Config{
			URLs: []string{"n1"}, Trusts: func(leader string) string { return leader }, IsConnected: func(nodes.Target) bool { return true },
			Connect: func(_ context.Context, leader nodes.Target, _ nodes.Routing) error {
				<-connected
				c.Confirm(leader, "ours")
				return nil
			},
		})
		c.Learn(n1, "ours", "n2")
		wantRound(t, c, write, n1, n2)
		close(connected)
		synctest.Wait()
		wantRound(t, c, write, n2, n1)
	})
}

// If this fails, an outage sends a program to a stray node, or it never finds a cluster that was recovered.
func TestAnotherStoreMustTakeTheOldOnesPlace(t *testing.T) {
	c := newChooser("n1", "n2", "n3")
	c.Learn(n1, "ours", "")
	c.MarkFaulty(n1)
	c.MarkFaulty(n2)
	if err := c.CheckStore(n3, "other"); !errors.Is(err, nodes.ErrOtherStore) {
		t.Errorf("a stray node: got %v, want %v", err, nodes.ErrOtherStore)
	}
	if err := c.CheckStore(n1, "other"); err != nil || c.Store() != "other" {
		t.Errorf("at the old store's address: got %v and the store %q, want the other one", err, c.Store())
	}
}

// If this fails, two programs with the same endpoints can hold one lock in two clusters.
func TestCensus(t *testing.T) {
	for _, test := range []struct {
		stores [3]string // at n1, n2 and n3
		want   string
		err    error
	}{
		{[3]string{"first", "other", "other"}, "other", nil},
		{[3]string{"first", "first", "other"}, "first", nil},
		{[3]string{"first", "other", ""}, "first", nodes.ErrSplit},
	} {
		c, moved := newChooser("n1", "n2", "n3"), false
		c.Learn(n1, "first", "")
		last, _ := c.NeedsCensus()
		err := c.TakeCensus(t.Context(), last, time.Now().Add(time.Minute), nodes.Voters{
			Ask: func(_ context.Context, at nodes.Target) nodes.Vote {
				return nodes.Vote{Store: test.stores[slices.Index(c.All(), at)], Node: at.URL}
			},
			Moved: func() { moved = true },
		})
		if !errors.Is(err, test.err) || c.Store() != test.want || moved != (test.want != "first") {
			t.Errorf("%q: got %q, %v, moved: %t, want %q, %v", test.stores, c.Store(), err, moved, test.want, test.err)
		}
		if _, again := c.NeedsCensus(); again != (test.err != nil) {
			t.Errorf("%q: needs another census: %t", test.stores, again)
		}
	}
}

// If this fails, a fleet dials a third node while the second one is busy with its handshakes.
func TestCrowdWaitsForOneLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChooser("n1", "n2", "n3")
		c.Learn(n1, "ours", "")
		if c.JoinCrowd(n2) {
			t.Error("there is a crowd although no node is down")
		}
		c.Backoff.NoteSilence(n1, errRefused)
		c.JoinCrowd(n2)
		wantRound(t, c, follow, n2)
		wantRound(t, c, write, n1, n2, n3)
		c.LeaveCrowd(n2, true, 0)
		wantRound(t, c, follow, n2, n3, n1)
	})
}

// If this fails, a fleet floods a cluster that is down with dials, or is slow to notice that it is back.
func TestSilentTargetsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newChooser("n1", "n2").Backoff
		b.NoteSilence(n1, errRefused)
		if err := b.Admit(n2); err != nil {
			t.Errorf("the first failover: %v", err)
		}
		b.NoteSilence(n2, errRefused)
		turns := []nodes.Target{n1, n2}
		for i, longest := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 5 * time.Second, 5 * time.Second} {
			due, other := turns[i%2], turns[1-i%2]
			if b.Admit(other) == nil || b.Admit(due) != nil || b.Admit(other) == nil {
				t.Fatalf("turn %d is not for %v alone", i, due)
			}
			began := time.Now()
			b.Wait(t.Context(), 0)
			if pause := time.Since(began); pause < longest/2 || pause > longest {
				t.Errorf("pause %d took %s, want %s to %s", i, pause, longest/2, longest)
			}
		}
		b.NoteResponse(n1, nodes.Served)
		if err := b.Admit(n1); err != nil || b.AllSilent() {
			t.Errorf("after a response: got %v, all silent: %t", err, b.AllSilent())
		}
	})
}

// If this fails, a fleet takes overloaded nodes for dead ones, and so dials and asks them faster.
func TestDroppedHandshakeIsNoDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newChooser("n1", "n2").Backoff
		b.NoteSilence(n1, errRefused)
		time.Sleep(15 * time.Second)
		b.NoteUnserved(n2, errors.New("no leader"))
		if err := b.Admit(n1); err != nil {
			t.Fatal(err)
		}
		b.NoteOverload(n1)
		b.NoteSilence(n1, errRefused)
		if b.Admit(n2) == nil {
			t.Error("the dropped handshake has taken no turn")
		}
		b.NoteResponse(n1, nodes.Unserved)
		if !b.IsStarved() {
			t.Error("a node that is still overloaded has ended the starvation")
		}
	})
}
