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
		if !later.send(follower, noops(end.Term, last, 4)) {
			t.Errorf("the leader's entries are refused: %v", net.node(follower).Err())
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
