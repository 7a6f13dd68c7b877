package cluster_test

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a follower applies an uncommitted entry of an earlier leader, and differs from the others.
func TestCommitEndsWithComparedEntries(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		a, follower, b := w.settledCluster()
		earlier, later := net.play(a), net.play(b)
		defer earlier.stop()
		defer later.stop()
		last := net.lastEntry(follower)
		if !earlier.send(follower, noops(last.Term+1, last, 2)) {
			t.Fatal("the entries are refused")
		}
		q := noops(last.Term+1, last, 1) // the later leader has only the first of them
		q.Term, q.LeaderCommitIndex = last.Term+2, last.Index+5
		if !later.send(follower, q) {
			t.Fatal("the repeated entry is refused")
		}
		if got := net.node(follower).Status().CommitIndex; got != last.Index+1 {
			t.Errorf("entry %d is committed, want %d", got, last.Index+1)
		}
		return true
	})
}

// If this fails, a follower gets the same snapshot again and again. Its log ended where the snapshot does,
// with an entry of another term.
func TestSnapshotEndsAtConflictingEntry(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		a, follower, b := w.settledCluster()
		earlier, later := net.play(a), net.play(b)
		defer earlier.stop()
		defer later.stop()
		last := net.lastEntry(follower)
		if !earlier.send(follower, noops(last.Term+1, last, 3)) {
			t.Fatal("the entries are refused")
		}
		var image bytes.Buffer
		state, _ := net.node(follower).Stale()
		if _, err := snapshot.Write(&image, state); err != nil {
			t.Fatal(err)
		}
		var members raft.Configuration
		for _, name := range net.names {
			members.Servers = append(members.Servers, raft.Server{ID: net.serverID(name), Address: raft.ServerAddress(net.address(name))})
		}
		end := raft.Log{Index: last.Index + 3, Term: last.Term + 2}
		var response raft.InstallSnapshotResponse
		if err := later.InstallSnapshot(net.serverID(follower), "", &raft.InstallSnapshotRequest{
			RPCHeader: later.header, SnapshotVersion: raft.SnapshotVersionMax, Term: end.Term, LastLogIndex: end.Index, LastLogTerm: end.Term,
			Configuration: raft.EncodeConfiguration(members), ConfigurationIndex: 1, Size: int64(image.Len()),
		}, &response, &image); err != nil || !response.Success {
			t.Fatalf("the snapshot is refused: %v", err)
		}
		if !later.send(follower, noops(end.Term, end, 1)) {
			t.Error("the entry after the snapshot is refused")
		}
		return true
	})
}
