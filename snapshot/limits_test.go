package snapshot_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// TestEveryTextCounts: a small file must not unpack to much more than the limit, whichever field
// contains the text.
func TestEveryTextCounts(t *testing.T) {
	const limit, fences = 1 << 20, 1_000
	long := strings.Repeat("a", 60_000)
	for name, change := range map[string]func(*fsm.Fence){
		"request of the enforcement": func(f *fsm.Fence) { f.Enforced.RequestID = long },
		"request of the renewal":     func(f *fsm.Fence) { f.Lock = &fsm.Lock{LeaseID: "x", RenewID: long} },
	} {
		h := fsm.New().Header()
		h.Token, h.Revision = 1, 1
		b := fsm.NewBuilder(h)
		for i := range fences {
			f := &fsm.Fence{Resource: fmt.Sprintf("k%04d", i), MaxToken: 1, Issued: 1, Enforced: &fsm.Enforcement{Token: 1}}
			change(f)
			b.AddFence(f)
		}
		s, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		file := written(t, s)
		if _, _, err := snapshot.Read(bytes.NewReader(file), limit); err == nil {
			t.Errorf("%s: a file of %d bytes unpacked to %d, with a limit of %d", name, len(file), fences*len(long), limit)
		}
	}
}

// TestRestoredStateIsReadable: after a node has restored an image, it must be able to read its own
// snapshots.
func TestRestoredStateIsReadable(t *testing.T) {
	h := fsm.New().Header()
	h.ClusterID, h.EventSeq = "other", fsm.MaxEventsKept
	b := fsm.NewBuilder(h)
	for i := range uint64(fsm.MaxEventsKept) {
		b.AddEvent(&fsm.Event{Seq: i + 1, Decision: &fsm.Decision{Outcome: fsm.OutcomeRefused, Code: fsm.StaleOwner}})
	}
	s, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	image, _, err := snapshot.Read(bytes.NewReader(written(t, s)), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	own := fsm.New()
	for i, op := range []fsm.Op{
		&fsm.FoundCluster{ClusterID: "own"}, &fsm.Stage{Upload: "r", Data: []byte("x")}, &fsm.Restore{Upload: "r", Parts: 1, Image: image},
	} {
		var d fsm.Decision
		own, d = own.Apply(fsm.Position{Index: uint64(i + 1), Term: 1}, fsm.NewCommand(fsm.Request{ID: "r"}, op))
		if d.Outcome != fsm.OutcomeApplied {
			t.Fatalf("%+v", d)
		}
	}
	if _, _, err := snapshot.Read(bytes.NewReader(written(t, own)), snapshot.NoLimit); err != nil {
		t.Errorf("the node cannot read its own snapshot: %v", err)
	}
}
