package cluster_test

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, a term has two leaders, and a lock two holders. A candidate gets a heartbeat of the
// next term, and then a late vote.
func TestLateVoteAfterHeartbeat(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		a, candidate, b := w.settledCluster()
		voter, next := net.play(a), net.play(b)
		defer voter.stop()
		defer next.stop()
		vote, q := voter.awaitVoteRequest()
		if !next.send(candidate, raft.AppendEntriesRequest{Term: q.Term + 1}) {
			t.Fatal("the heartbeat is refused")
		}
		vote.Respond(&raft.RequestVoteResponse{Term: q.Term, Granted: true}, nil)
		time.Sleep(50 * time.Millisecond)
		if s := net.node(candidate).Status(); s.Role != "follower" || s.Term != q.Term+1 {
			t.Errorf("%s leads term %d, but %s is %s in term %d", b, q.Term+1, candidate, s.Role, s.Term)
		}
		return true
	})
}

// If this fails, replicas differ. A leader gets the heartbeat of its successor, then an acquire, and then
// the successor's first entry.
func TestCommandAfterHeartbeat(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old, b, _ := w.settledCluster()
		next := net.play(b)
		defer next.stop()
		last := net.lastEntry(old)
		term := last.Term + 1
		if !next.send(old, raft.AppendEntriesRequest{Term: term}) {
			t.Fatal("the heartbeat is refused")
		}
		acquire := fsm.NewCommand(fsm.Request{ID: "a"}, &fsm.Acquire{Resource: "job", Holder: "w", LeaseID: "l", TTLMs: 60_000})
		_, _ = net.node(old).Propose(context.Background(), 10*time.Millisecond, acquire)
		first := noops(term, last, 1)
		first.LeaderCommitIndex = last.Index + 1
		if !next.send(old, first) {
			t.Fatal("the first entry is refused")
		}
		time.Sleep(50 * time.Millisecond)
		if state, _ := net.node(old).Stale(); state.Fence("job") != nil {
			t.Errorf("%s has applied an acquire that the leader does not have", old)
		}
		return true
	})
}

// If this fails, slow disks cause elections. Each write takes both followers four heartbeat timeouts.
func TestSlowDisksCauseNoElection(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, a, b := w.settledCluster()
		defer w.expectNoElection()()
		for i := range 10 {
			time.AfterFunc(2*time.Second, net.logOf(a).Hang())
			time.AfterFunc(2*time.Second, net.logOf(b).Hang())
			if _, err := w.put(leader, fmt.Sprint(i)); err != nil {
				t.Errorf("write %d: %v", i, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		return true
	})
}

// slowInstalls takes long to begin a snapshot, and refuses the first ones.
type slowInstalls struct {
	raft.SnapshotStore
	takes time.Duration
	begun atomic.Bool

	mu       sync.Mutex
	refusals int
}

func (s *slowInstalls) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, over raft.Transport) (raft.SnapshotSink, error) {
	s.begun.Store(true)
	time.Sleep(s.takes)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusals--; s.refusals >= 0 {
		return nil, io.ErrShortWrite
	}
	return s.SnapshotStore.Create(v, index, term, c, at, over)
}

// beginInstall makes a follower install a snapshot. It returns the two other nodes.
func (w *simWorld) beginInstall(slow *slowInstalls) (leader, third string) {
	leader, behind, third := w.settledCluster()
	w.net.crash(behind)
	for i := range 150 {
		if _, err := w.put(leader, fmt.Sprint(i)); err != nil {
			w.t.Fatal(err)
		}
	}
	time.Sleep(2 * simSnapshotInterval)
	stores := w.net.nodes[behind].stores
	slow.SnapshotStore, stores.Snapshots = stores.Snapshots, slow
	w.net.start(behind)
	for !slow.begun.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(time.Second) // until heartbeats arrive
	return leader, third
}

// If this fails, a follower that installs a snapshot causes elections, whether it succeeds or not.
func TestSnapshotCausesNoElection(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, third := w.beginInstall(&slowInstalls{takes: 2 * time.Second, refusals: 8})
		check := w.expectNoElection()
		time.Sleep(2 * time.Minute)
		check()
		net.crash(third)
		if _, err := w.put(leader, "last"); err != nil {
			t.Errorf("a write after the snapshot: %v", err)
		}
		return true
	})
}

// If this fails, a follower that was busy when its leader died never starts an election.
func TestBusyFollowerNoticesDeadLeader(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, a, b := w.settledCluster()
		time.AfterFunc(3*time.Second, net.logOf(a).Hang())
		time.AfterFunc(3*time.Second, net.logOf(b).Hang())
		_, _ = net.node(leader).Propose(context.Background(), time.Second, fsm.NewCommand(fsm.Request{ID: "w"}, &fsm.Put{Key: "k"}))
		net.crash(leader)
		w.awaitLeader(leader)
		return true
	})
}
