package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
)

// leaderAtLevel lets a new cluster begin at a level, and returns its leader.
func (w *simWorld) leaderAtLevel(level uint64) string {
	for range 200 { // nodes note the level again and again while they form
		for _, name := range w.net.names {
			w.net.node(name).FoundAt(level)
		}
		<-time.After(5 * time.Millisecond)
	}
	leader := w.awaitLeader("")
	<-time.After(2 * time.Second) // for all to announce their builds
	w.isAtLevel(leader, level)
	return leader
}

func (w *simWorld) isAtLevel(name string, level uint64) {
	w.t.Helper()
	if state, _ := w.net.node(name).Stale(); state.Level() != level {
		w.t.Fatalf("%s is at level %d, want %d", name, state.Level(), level)
	}
}

// wantRefusal checks that nothing was changed, and that the error says why.
func wantRefusal(t *testing.T, err error, reason cluster.Reason, text string) {
	t.Helper()
	if failed, ok := errors.AsType[*cluster.Error](err); !ok || failed.Reason != reason || failed.Unknown || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a refusal as %s with %q", err, reason, text)
	}
}

// If this fails, nodes with an older build stop at an entry that they cannot read.
func TestNothingAboveTheLevel(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		ctx, leader := context.Background(), w.leaderAtLevel(fsm.Level1)
		node := net.node(leader)
		follower, _ := w.followers(leader)
		newer, err := fsm.NewBuilder(fsm.Header{Level: fsm.Level2, Settings: fsm.DefaultSettings()}).State()
		var backup bytes.Buffer
		if err == nil {
			_, err = cluster.BackupProtection{}.Write(&backup, newer)
		}
		if err != nil {
			t.Fatal(err)
		}
		restore := func() (fsm.Decision, error) {
			return net.node(follower).Restore(ctx, bytes.NewReader(backup.Bytes()), cluster.RestoreOrder{Request: fsm.Request{ID: "r"}})
		}
		net.crash(follower)
		index := node.Status().AppliedIndex

		_, err = node.Propose(ctx, time.Second, &fsm.Command{Op: &fsm.SetPresence{}})
		wantRefusal(t, err, cluster.Conflict, "fencekv upgrade finalize")
		for _, op := range []*fsm.Acquire{{Slots: 2}, {Put: &fsm.Put{Key: "web/a"}}} {
			op.Resource, op.Holder, op.LeaseID, op.TTLMs = "web/", "h", "l", 1_000
			_, err = node.Propose(ctx, time.Second, fsm.NewCommand(fsm.Request{ID: "a"}, op))
			wantRefusal(t, err, cluster.Conflict, "needs cluster level 2")
		}
		_, err = node.FinalizeUpgrade(ctx, operator)
		wantRefusal(t, err, cluster.Conflict, follower+" does not respond")
		net.start(follower)
		<-time.After(15 * time.Second)
		_, err = restore()
		wantRefusal(t, err, cluster.NewerImage, "fencekv upgrade finalize")
		if now := node.Status().AppliedIndex; now != index {
			t.Errorf("the refusals wrote %d log entries", now-index)
		}

		const reserved = "_schema/app/@tree" // an ordinary schema so far
		if _, err := node.Propose(ctx, time.Second, fsm.NewCommand(fsm.Request{ID: "p"}, &fsm.Put{Key: reserved})); err != nil {
			t.Fatal(err)
		}
		_, err = node.FinalizeUpgrade(ctx, operator)
		wantRefusal(t, err, cluster.Conflict, reserved)
		if _, err := node.Propose(ctx, time.Second, fsm.NewCommand(fsm.Request{ID: "d"}, &fsm.Delete{Key: reserved})); err != nil {
			t.Fatal(err)
		}

		for _, want := range []uint64{fsm.Level1, fsm.KnownLevel()} {
			if before, err := node.FinalizeUpgrade(ctx, operator); before != want || err != nil {
				t.Fatalf("finalize: level %d before, %v; want %d", before, err, want)
			}
		}
		<-time.After(time.Second)
		w.isAtLevel(follower, fsm.KnownLevel())
		if d, err := restore(); d.Code != fsm.Restored {
			t.Errorf("the restore after finalize: %q, %v", d.Code, err)
		}
		_, err = node.Join(ctx, cluster.Joiner{Name: "n4", ServerID: string(cluster.NewIdentity("n4").ServerID()), RaftAddress: "n4:1", KnownLevel: fsm.Level1}, operator)
		wantRefusal(t, err, cluster.Conflict, "knows only level 1")
		if state, _ := node.Stale(); state.Member("n4") != nil || len(node.Members()) != 3 {
			t.Error("the refused node is on record")
		}
		return true
	})
}

// If this fails, operators must finalize a cluster that they have just set up.
func TestNewClusterHasNewestLevel(t *testing.T) {
	runStory(t, func(w *simWorld, _ *simNet) bool {
		w.isAtLevel(w.awaitLeader(""), fsm.KnownLevel())
		return true
	})
}

// If this fails, a node that restarts while the cluster forms writes an entry at which older peers stop.
func TestFoundingLevelSurvivesRestart(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		net.oldHellos.Store(true)
		for len(net.node("n1").Hello().Servers) == 0 {
			<-time.After(time.Millisecond)
		}
		if state, _ := net.node("n1").Stale(); state.ClusterID() != "" {
			return false
		}
		net.crash("n1")
		net.start("n1")
		leader := w.awaitLeader("")
		w.isAtLevel(leader, fsm.Level1)
		return leader == "n1"
	})
}
