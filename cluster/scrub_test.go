package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a password that was erased can still be watched, or read from the files of a node.
func TestErasedValuesLeaveTheNode(t *testing.T) {
	dir := t.TempDir()
	start := func(interval time.Duration) *Node {
		n, err := Start(Config{
			Name: "n1", Dir: dir, HTTPAddress: "http://n1", RaftBind: "127.0.0.1:0", RTT: 10 * time.Millisecond, SnapshotInterval: interval,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close(context.Background()) })
		nodetest.Await(t, "the node is ready", func() bool { return n.IsLeader() && n.store.Head.Load().Level >= fsm.Level2 })
		return n
	}
	n, requests := start(10*time.Millisecond), 0
	do := func(op fsm.Op) fsm.Decision {
		requests++
		d, err := n.Propose(t.Context(), time.Minute, fsm.NewCommand(fsm.Request{ID: fmt.Sprint("r", requests)}, op))
		if err != nil || d.Outcome != fsm.OutcomeApplied {
			t.Fatalf("%s: %+v, %v", op.Kind(), d, err)
		}
		return d
	}
	files := func() []string {
		segments, _ := filepath.Glob(filepath.Join(dir, "raft", "wal", "*.wal"))
		snapshots, _ := filepath.Glob(filepath.Join(dir, "raft", "snapshots", "*"))
		return append(segments, snapshots...)
	}
	leaked := do(&fsm.Put{Key: "password", Value: []byte("hunter2")}).Revision
	if err := n.snapshotter.TakeSnapshot(); err != nil {
		t.Fatal(err)
	}
	do(&fsm.Put{Key: "password", Value: []byte("new")})
	tainted := files()
	if len(tainted) != 2 {
		t.Fatalf("want a segment and a snapshot, got %q", tainted)
	}

	do(&fsm.Erase{Key: "password"})
	if _, err := n.store.Changes.Watch(t.Context(), "", leaked-1); !errors.Is(err, watch.ErrCompacted) {
		t.Errorf("a watch from before the erased value: %v", err)
	}
	nodetest.Await(t, "the old snapshot is gone", func() bool { return !slices.Contains(files(), tainted[1]) })
	if err := n.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	// Another entry may have kept the segment. The test makes the next tries itself, without their pauses.
	n = start(time.Hour)
	nodetest.Await(t, "the metric says that the disk is clean", func() bool {
		fresh := &machine.Snapshotter{Raft: n.members.Raft, Stores: n.cfg.Stores, Store: n.store, Elapsed: n.cfg.Elapsed, Log: n.log}
		fresh.Scrub()
		return !fresh.HoldsErased()
	})
	if left := files(); slices.Contains(left, tainted[0]) || slices.Contains(left, tainted[1]) {
		t.Errorf("files with the value are left: %q", left)
	}
	if e := n.store.State().Entry("password"); e == nil || !bytes.Equal(e.Now.Data, []byte("new")) || len(e.Earlier) > 0 {
		t.Errorf("after a restart the key is %+v", e)
	}
}
