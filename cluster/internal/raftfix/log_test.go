package raftfix

import (
	"errors"
	"path/filepath"
	"testing"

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
