package cluster_test

import (
	"testing"

	"github.com/hashicorp/raft"
)

// If this fails, a follower that is killed while it installs a snapshot never runs again. It has saved the
// snapshot, and still has the uncommitted entries that the snapshot replaces.
func TestInterruptedInstallIsNoFork(t *testing.T) {
	runConflict(t, 5, func(net *simNet, later *played, follower string, last raft.Log) {
		before := entriesOf(t, net.logOf(follower))
		end := raft.Log{Index: last.Index + 3, Term: last.Term + 2}
		if !later.install(follower, end) {
			t.Fatal("the snapshot is refused")
		}
		net.crash(follower)
		if err := net.logOf(follower).InmemStore.StoreLogs(before); err != nil {
			t.Fatal(err)
		}
		net.start(follower)

		later.send(follower, raft.AppendEntriesRequest{Term: end.Term}) // finds its old connection closed
		q := noops(end.Term, last, 4)
		if q.LeaderCommitIndex = end.Index; !later.send(follower, q) {
			t.Errorf("the leader's entries are refused: %v", net.node(follower).Err())
		}
	})
}

// If this fails, a voter with newer files confirms entries that it can't compare, and so commits them.
func TestEntriesBeforeTheSnapshot(t *testing.T) {
	runConflict(t, 1, func(net *simNet, later *played, follower string, last raft.Log) {
		end := raft.Log{Index: last.Index + 10, Term: last.Term + 2}
		if !later.install(follower, end) {
			t.Fatal("the snapshot is refused")
		}
		q := noops(end.Term, last, 2)
		if q.LeaderCommitIndex = last.Index; later.send(follower, q) {
			t.Error("a second leader of the snapshot's term gets its entries confirmed")
		}
		if q.LeaderCommitIndex = end.Index; !later.send(follower, q) {
			t.Error("committed entries are refused")
		}
		if later.send(follower, noops(end.Term+1, last, 2)) || net.node(follower).Err() == nil {
			t.Error("the node goes on with a later leader that lacks what is in the snapshot")
		}
	})
}

func entriesOf(t *testing.T, log raft.LogStore) (entries []*raft.Log) {
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	for index := first; index <= last; index++ {
		entry := new(raft.Log)
		if err := log.GetLog(index, entry); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, entry)
	}
	return entries
}
