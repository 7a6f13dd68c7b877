package cluster

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a node does not notice that Raft's log was removed. It notices by asking for the
// last entry.
func TestEmptiedLogHasNoLastEntry(t *testing.T) {
	stores := openStores(t, t.TempDir())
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

// If this fails, a snapshot that arrives late removes acknowledged writes. When the store accepts a
// snapshot, Raft deletes the log up to its end.
func TestLateSnapshot(t *testing.T) {
	s := newStore(func(err error) { t.Error(err) })
	put := func(index uint64) {
		command := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("r", index)}, &fsm.Put{Key: "k", Value: []byte("v")})
		s.ApplyBatch([]*raft.Log{{Index: index, Term: 1, Data: fsm.Encode(command)}})
	}
	put(1)
	var late bytes.Buffer
	if _, err := snapshot.Write(&late, s.state()); err != nil {
		t.Fatal(err)
	}
	put(2)
	if err := s.Restore(io.NopCloser(&late)); err == nil {
		t.Error("an older snapshot was accepted")
	}
	if index := s.state().Index(); index != 2 {
		t.Errorf("the state went back to index %d", index)
	}
}

// If this fails, a node never catches up after its disk was full between the removal of conflicting
// entries and the write of the new ones.
func TestShortenedLogIsNoticed(t *testing.T) {
	log := raft.NewInmemStore()
	n := startAlone(t, log, func(*Config) {})
	defer n.Close(t.Context())
	await(t, "the node to announce itself", func() bool { return n.store.head.Load().Member("n1") != nil })
	await(t, "the node to miss its last entry", func() bool {
		last := n.members.raft.Load().AppliedIndex()
		return log.DeleteRange(last, last) == nil && n.snapshotter.removedEntry() == last
	})
}
