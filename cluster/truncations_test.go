package cluster

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
)

// If this fails, frequent elections fill the disks of a cluster that writes little.
func TestTruncationsBringSnapshotForward(t *testing.T) {
	dir := t.TempDir()
	stores, err := storage.Open(storage.Config{Dir: dir, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer stores.Close()
	var b backlog
	log := truncatedLog{backlog: &b, segmentBytes: stores.SegmentBytes}
	log.LogStore = stores.Log
	for index := uint64(1); !b.due(&fsm.Head{Index: index}, 1_000, 1); index++ {
		entries := []*raft.Log{{Index: index, Term: index}, {Index: index + 1, Term: index}}
		if err := errors.Join(stores.Log.StoreLogs(entries), log.DeleteRange(index+1, index+1)); err != nil {
			t.Fatal(err)
		}
		b.add(entries[:1])
		if segments, _ := filepath.Glob(filepath.Join(dir, "raft", "wal", "*.wal")); len(segments) > 5 {
			t.Fatalf("%d entries take %d segments, and no snapshot is due", index, len(segments))
		}
	}
	before := b.written.Load()
	if err := log.DeleteRange(1, 2); err != nil || b.written.Load() != before {
		t.Errorf("a deletion at the start adds %d bytes: %v", b.written.Load()-before, err)
	}
}
