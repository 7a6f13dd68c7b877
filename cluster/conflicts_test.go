package cluster_test

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/snapshot"
)

// runConflict gives a follower count uncommitted entries of an earlier leader, which follow the entry last.
// The story plays a later leader.
func runConflict(t *testing.T, count uint64, story func(net *simNet, later *played, follower string, last raft.Log)) {
	t.Helper()
	runStory(t, func(w *simWorld, net *simNet) bool {
		a, follower, b := w.settledCluster()
		earlier, later := net.play(a), net.play(b)
		defer earlier.stop()
		defer later.stop()
		last := net.lastEntry(follower)
		if !earlier.send(follower, noops(last.Term+1, last, count)) {
			t.Fatal("the entries are refused")
		}
		story(net, later, follower, last)
		return true
	})
}

// If this fails, a follower applies an uncommitted entry of an earlier leader, and differs from the others.
func TestCommitEndsWithComparedEntries(t *testing.T) {
	runConflict(t, 2, func(net *simNet, later *played, follower string, last raft.Log) {
		q := noops(last.Term+1, last, 1) // the later leader has only the first of them
		q.Term, q.LeaderCommitIndex = last.Term+2, last.Index+5
		if !later.send(follower, q) {
			t.Fatal("the repeated entry is refused")
		}
		if got := net.node(follower).Status().CommitIndex; got != last.Index+1 {
			t.Errorf("entry %d is committed, want %d", got, last.Index+1)
		}
	})
}

// If this fails, a follower gets the same snapshot again and again. Its log ended where the snapshot does,
// with an entry of another term.
func TestSnapshotEndsAtConflictingEntry(t *testing.T) {
	runConflict(t, 3, func(net *simNet, later *played, follower string, last raft.Log) {
		end := raft.Log{Index: last.Index + 3, Term: last.Term + 2}
		if !later.install(follower, end) {
			t.Fatal("the snapshot is refused")
		}
		if !later.send(follower, noops(end.Term, end, 1)) {
			t.Error("the entry after the snapshot is refused")
		}
	})
}

// If this fails, a follower forgets the leader's snapshot when its own, older one is finished.
func TestOwnSnapshotDuringInstall(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		_, follower, _ := w.settledCluster()
		net.crash(follower)
		stores := net.nodes[follower].stores
		stores.Snapshots = &slowFirstSnapshot{SnapshotStore: stores.Snapshots}
		net.start(follower)
		time.Sleep(3 * time.Second)
		a, b := w.followers(follower)
		net.crash(a)
		leader := net.play(b)
		defer leader.stop()
		last := net.lastEntry(follower)
		end := raft.Log{Index: last.Index + 100, Term: last.Term + 1}
		go net.node(follower).TakeSnapshot()
		time.Sleep(10 * time.Millisecond)
		for tries := 0; !leader.install(follower, end); tries++ {
			if tries == 20 {
				t.Fatal("the snapshot is refused")
			}
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		if got := net.node(follower).LastIndex(); got != end.Index {
			t.Errorf("Raft believes that its last entry is %d, want %d", got, end.Index)
		}
		return true
	})
}

// slowFirstSnapshot takes a second to begin the first snapshot.
type slowFirstSnapshot struct {
	raft.SnapshotStore
	begun atomic.Bool
}

func (s *slowFirstSnapshot) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, over raft.Transport) (raft.SnapshotSink, error) {
	if !s.begun.Swap(true) {
		time.Sleep(time.Second)
	}
	return s.SnapshotStore.Create(v, index, term, c, at, over)
}

// install sends a node its own state as a snapshot that ends with the given entry, and reports whether the
// node accepts it.
func (p *played) install(to string, end raft.Log) bool {
	var image bytes.Buffer
	state, _ := p.net.node(to).Stale()
	if _, err := snapshot.Write(&image, state); err != nil {
		p.net.t.Fatal(err)
	}
	var members raft.Configuration
	for _, name := range p.net.names {
		members.Servers = append(members.Servers, raft.Server{ID: p.net.serverID(name), Address: raft.ServerAddress(p.net.address(name))})
	}
	var a raft.InstallSnapshotResponse
	return p.InstallSnapshot(p.net.serverID(to), "", &raft.InstallSnapshotRequest{
		RPCHeader: p.header, SnapshotVersion: raft.SnapshotVersionMax, Term: end.Term, LastLogIndex: end.Index, LastLogTerm: end.Term,
		Configuration: raft.EncodeConfiguration(members), ConfigurationIndex: 1, Size: int64(image.Len()),
	}, &a, &image) == nil && a.Success
}
