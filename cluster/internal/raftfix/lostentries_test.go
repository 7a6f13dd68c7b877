//go:build unix

package raftfix

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// emptiedLog returns stores whose ten entries are neither in their file nor in memory.
func emptiedLog(t *testing.T) *storage.Stores {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := storage.Config{Dir: t.TempDir(), StallLimit: time.Minute}
	stores, err := storage.Open(cfg)
	must(err)
	var entries []*raft.Log
	for index := range uint64(10) {
		entries = append(entries, &raft.Log{Index: index + 1, Term: 1})
	}
	must(errors.Join(stores.Log.StoreLogs(entries), stores.Close()))
	stores, err = storage.Open(cfg)
	must(err)
	t.Cleanup(func() { must(stores.Close()) })
	stores.EndReplay()
	segments, _ := filepath.Glob(filepath.Join(cfg.Dir, "raft/wal/*"))
	must(os.Truncate(segments[0], 0))
	if stores.CheckFiles() == nil {
		t.Fatal("the loss is not noticed")
	}
	return stores
}

// If this fails, a node whose log was emptied panics with the last copy of the data, or forgets entries that it has
// acknowledged.
func TestLostEntriesThatAreNotApplied(t *testing.T) {
	receiver, sender := transportPair(t, nil)
	*receiver.node.cfg.Stores = *emptiedLog(t)
	commits := make(chan uint64, 10)
	go func() { // Raft, which can compare nothing
		for {
			select {
			case call := <-receiver.Consumer():
				if q, ok := call.Command.(*raft.AppendEntriesRequest); ok {
					commits <- q.LeaderCommitIndex
					call.Respond(&raft.AppendEntriesResponse{Term: q.Term}, nil)
				} else {
					call.Respond(nil, errors.New("installed"))
				}
			case <-t.Context().Done():
				return
			}
		}
	}()

	entries := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 10, PrevLogTerm: 1, LeaderCommitIndex: 10}
	if err := sender.AppendEntries(receiverID, "", entries, new(raft.AppendEntriesResponse)); err != nil {
		t.Fatal(err)
	}
	if got, applied := <-commits, receiver.node.raft.Load().AppliedIndex(); got != applied {
		t.Errorf("Raft is to apply up to entry %d, and has applied %d", got, applied)
	}
	snapshot := &raft.InstallSnapshotRequest{Term: 1, LastLogIndex: 7, LastLogTerm: 1}
	if err := sender.InstallSnapshot(receiverID, "", snapshot, new(raft.InstallSnapshotResponse), strings.NewReader("")); fmt.Sprint(err) != errEntriesLost.Error() {
		t.Errorf("a snapshot that ends before the log: %v", err)
	}
	if err := receiver.RequestVote(senderID, "", new(raft.RequestVoteRequest), new(raft.RequestVoteResponse)); !errors.Is(err, errEntriesLost) {
		t.Errorf("its own election: %v", err)
	}
}
