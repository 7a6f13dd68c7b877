package snapshot_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// withAbsence returns a state at a level, with a waiter whose caller has hung up.
func withAbsence(t *testing.T, level uint64) *fsm.State {
	t.Helper()
	b := fsm.NewBuilder(fsm.Header{Level: level, Revision: 1, Settings: fsm.DefaultSettings()})
	b.AddWaiter(&fsm.Waiter{Resource: "job", RequestID: "r", LeaseID: "l", Order: 1, DeadlineMs: 60_000})
	b.AddAbsence(&fsm.Absence{Wait: fsm.Wait{Resource: "job", RequestID: "r"}, UntilMs: 10_000})
	s, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// If this fails, a node that starts from a snapshot has another level than the others, or keeps a
// waiter that they give up.
func TestFormat2(t *testing.T) {
	state := withAbsence(t, fsm.Level2)
	read, info, err := snapshot.Read(bytes.NewReader(written(t, state)), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	if info.Format != 2 || read.Level() != fsm.Level2 {
		t.Errorf("format %d, level %d", info.Format, read.Level())
	}
	if diff := cmp.Diff(slices.Collect(state.Absences()), slices.Collect(read.Absences())); diff != "" {
		t.Errorf("absences (-written +read):\n%s", diff)
	}
	if next, _ := read.NextDeadline(); next != 10_000 {
		t.Errorf("the next deadline is %d, want that of the absence", next)
	}
}

// If this fails, this build accepts a file of format 1 that older builds refuse.
func TestFormat1HasNoLaterRecords(t *testing.T) {
	_, err := snapshot.Verify(bytes.NewReader(written(t, withAbsence(t, fsm.Level1))), snapshot.NoLimit)
	if _, ok := errors.AsType[*snapshot.CorruptError](err); !ok {
		t.Errorf("got %v, want a *CorruptError", err)
	}
}

// If this fails, a node that starts from a snapshot keeps a key that the others delete, writes another
// value for a waiter, or accepts a file that no store can have written.
func TestLeaseKeysAndSlots(t *testing.T) {
	acquire := fsm.Wait{Resource: "web/", RequestID: "r"}
	for name, damage := range map[string]func(*fsm.LeaseKey, *fsm.SlotChoice){
		"nothing":                 nil,
		"key outside the lock":    func(k *fsm.LeaseKey, _ *fsm.SlotChoice) { k.Key = "other" },
		"value after the grant":   func(k *fsm.LeaseKey, _ *fsm.SlotChoice) { k.Pending = false },
		"too many slots":          func(_ *fsm.LeaseKey, c *fsm.SlotChoice) { c.Slots = fsm.MaxSlots + 1 },
		"slot outside the prefix": func(_ *fsm.LeaseKey, c *fsm.SlotChoice) { c.Granted = "db/1/" },
	} {
		key := &fsm.LeaseKey{
			Wait: acquire, Key: "web/0/addr", Replace: true, Pending: true, Value: []byte("v"), ContentType: "t", Schema: 3, Reason: "why",
		}
		choice := &fsm.SlotChoice{Wait: acquire, Slots: 2, Granted: "web/1/"}
		if damage != nil {
			damage(key, choice)
		}
		b := fsm.NewBuilder(fsm.Header{Level: fsm.Level2, Settings: fsm.DefaultSettings()})
		b.AddLeaseKey(key)
		b.AddSlotChoice(choice)
		state, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		read, info, err := snapshot.Read(bytes.NewReader(written(t, state)), snapshot.NoLimit)
		if _, corrupt := errors.AsType[*snapshot.CorruptError](err); corrupt != (damage != nil) {
			t.Errorf("%s: got the error %v", name, err)
		}
		if err != nil {
			continue
		}
		want := []any{[]*fsm.LeaseKey{key}, []*fsm.SlotChoice{choice}, state.Counts()}
		if diff := cmp.Diff(want, []any{slices.Collect(read.LeaseKeys()), slices.Collect(read.SlotChoices()), info.Counts}); diff != "" {
			t.Errorf("(-written +read):\n%s", diff)
		}
	}
}
