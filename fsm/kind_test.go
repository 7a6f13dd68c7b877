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
