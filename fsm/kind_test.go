package fsm_test

import (
	"slices"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/everyop"
)

// If this fails, a row in the table of kinds makes another operation than the log names.
func TestEveryKindDecodesAsItself(t *testing.T) {
	entry := fsm.Encode(&fsm.Command{Op: &fsm.Tick{}})
	for _, kind := range everyop.Kinds() {
		entry[1] = byte(kind)
		var decoded *fsm.Command
		for zeros := 0; decoded == nil && zeros < 256; zeros++ { // an empty operation is encoded as zeros
			decoded, _ = fsm.Decode(append(slices.Clone(entry), make([]byte, zeros)...))
		}
		if decoded == nil || decoded.Op.Kind() != kind {
			t.Errorf("an entry of kind %s is decoded as %+v", kind, decoded)
		}
	}
}

// If this fails, a node of an earlier release gets an entry that it can't read, and has to stop. Give a
// new operation the level of the unreleased version.
func TestNewKindsNeedTheNewestLevel(t *testing.T) {
	for _, op := range everyOp {
		kind, least := op.Kind(), fsm.KnownLevel()
		switch { // the kinds that releases know
		case kind <= 25:
			least = fsm.Level1
		case kind <= 30, kind >= 33 && kind <= 35:
			least = fsm.Level2
		case kind == 36, kind == 37:
			least = fsm.Level5
		}
		if got := fsm.LevelOf(op); got < least {
			t.Errorf("%s has level %d, want at least %d", kind, got, least)
		}
	}
}

// If this fails, an operation stores values although the disk is nearly full. Add grows to its row.
func TestKindsThatStoreValuesGrow(t *testing.T) {
	for _, op := range everyOp {
		for key, put := range fsm.Writes(op) {
			if put != nil && !fsm.Grows(op) {
				t.Errorf("%s stores a value at %s, but doesn't grow", op.Kind(), key)
			}
		}
	}
}
