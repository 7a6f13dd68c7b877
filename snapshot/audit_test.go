package snapshot_test

import (
	"bytes"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a node of a large store compares other keys than its peers after a restart, and stops.
func TestAuditFrom(t *testing.T) {
	file := func(level uint64) []byte {
		b := fsm.NewBuilder(fsm.Header{Level: level, Settings: fsm.DefaultSettings()})
		b.SetAuditFrom("app/x")
		s, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		return written(t, s)
	}
	read, _, err := snapshot.Read(bytes.NewReader(file(fsm.Level8)), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	if got := read.AuditFrom(); got != "app/x" {
		t.Errorf("the next audit continues at %q, want app/x", got)
	}
	wantCorrupt(t, "in format 7", file(fsm.Level7))
}
