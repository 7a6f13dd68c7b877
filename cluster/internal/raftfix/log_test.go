package raftfix

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, frequent elections fill the disks of a cluster that writes little.
func TestTruncationsBringSnapshotForward(t *testing.T) {
	dir := t.TempDir()
	stores, err := storage.Open(storage.Config{Dir: dir, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer stores.Close()
	var wasted int64
	hooks := Hooks{OnTruncate: func(bytes int64) { wasted += bytes }}
	log := guardedLog{LogStore: stores.Log, node: &Raft{cfg: Config{Stores: stores}, hooks: hooks}}
	for index := uint64(1); index <= 4; index++ {
		entries := []*raft.Log{{Index: index, Term: index}, {Index: index + 1, Term: index}}
		if err := errors.Join(stores.Log.StoreLogs(entries), log.DeleteRange(index+1, index+1)); err != nil {
			t.Fatal(err)
		}
		segments, _ := filepath.Glob(filepath.Join(dir, "raft", "wal", "*.wal"))
		if wasted == 0 || wasted < int64(len(segments)-1)*stores.SegmentBytes {
			t.Fatalf("%d entries take %d segments, and only %d bytes count towards a snapshot", index, len(segments), wasted)
		}
	}
	before := wasted
	if err := log.DeleteRange(1, 2); err != nil || wasted != before {
		t.Errorf("a deletion at the start adds %d bytes: %v", wasted-before, err)
	}
}

// If this fails, a node does not notice that Raft's log was removed. It notices by asking for the
// last entry.
func TestEmptiedLogHasNoLastEntry(t *testing.T) {
	stores := nodetest.OpenStores(t, t.TempDir())
	if err := stores.Log.StoreLogs([]*raft.Log{{Index: 7, Term: 1}, {Index: 8, Term: 1}}); err != nil {
		t.Fatal(err)
	}
	if err := stores.Log.DeleteRange(7, 8); err != nil {
		t.Fatal(err)
	}
	// Raft does this if it got a snapshot while it was taking its own.
	if err := stores.Log.DeleteRange(0, 5); err != nil {
		t.Fatal(err)
	}
	if last, err := stores.Log.LastIndex(); last != 0 || err != nil {
		t.Errorf("the last entry is %d, %v", last, err)
	}
}

// logBehindSnapshot returns the log of a Raft that has applied some commands, and has taken a snapshot after the first
// ones. It also returns the last index in that snapshot.
func logBehindSnapshot(t *testing.T) (guardedLog, uint64) {
	t.Helper()
	store := raft.NewInmemStore()
	address, network := raft.NewInmemTransport("")
	settings := Config{Self: "a", RTT: time.Millisecond, Heartbeat: 50 * time.Millisecond, Logger: hclog.NewNullLogger()}.settings()
	r, err := raft.NewRaft(settings, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), network)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Shutdown().Error() })
	if err := r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: address}}}).Error(); err != nil {
		t.Fatal(err)
	}
	<-r.LeaderCh()
	for range 4 {
		if err := r.Apply([]byte("command"), 0).Error(); err != nil {
			t.Fatal(err)
		}
	}
	node := &Raft{cfg: Config{Stores: &storage.Stores{Log: store}}}
	node.catchUps.node = node
	node.raft.Store(r)
	node.history.snapshot.Store(&mark{index: r.LastIndex() - 2, term: r.CurrentTerm()})
	return guardedLog{LogStore: store, node: node}, r.LastIndex() - 2
}

// If this fails, a leader runs out of memory when a member catches up on large entries, or sends it empty ones.
func TestOldEntriesAreLoadedWhenSent(t *testing.T) {
	log, covered := logBehindSnapshot(t)
	for index, want := range map[uint64]string{covered: "", covered + 1: "command"} {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil || string(entry.Data) != want {
			t.Errorf("Raft reads %q at %d, want %q: %v", entry.Data, index, want, err)
		}
		if whole, err := log.node.loadData(&entry); err != nil || string(whole.Data) != "command" {
			t.Errorf("%q is sent at %d: %v", whole.Data, index, err)
		}
	}
}

// If this fails, a member gets a second snapshot, although the log has all entries after its first.
func TestLogMayBeginAfterSnapshotOfMember(t *testing.T) {
	log, covered := logBehindSnapshot(t)
	if err := log.DeleteRange(1, covered); err != nil {
		t.Fatal(err)
	}
	term := log.node.raft.Load().CurrentTerm()
	log.node.catchUps.beginSnapshot("b", &raft.InstallSnapshotRequest{Term: term, LastLogIndex: covered, LastLogTerm: term})
	if err := log.DeleteRange(covered+1, covered+2); err != nil {
		t.Fatal(err)
	}
	for index := covered; index <= covered+2; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil || entry.Term != term {
			t.Errorf("entry %d has term %d, want %d: %v", index, entry.Term, term, err)
		}
	}
}
