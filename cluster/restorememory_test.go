package cluster

import (
	"errors"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a restore kills all nodes at each start, or one that would fit is refused.
func TestRestoreMustFitIntoMemory(t *testing.T) {
	const memory = 256 << 20
	full := func(maxSize int64) fsm.Counts {
		return fsm.Counts{Bytes: maxSize + maxSize/8, DeletedBytes: maxSize / 8, RequestBytes: maxSize / 8}
	}
	for name, test := range map[string]struct {
		running, image, available int64
		fits                      bool
	}{
		"a seventh over itself":          {memory / 7, memory / 7, memory, true},
		"a quarter into an empty store":  {0, memory / 4, memory, true},
		"a quarter over itself":          {memory / 4, memory / 4, memory, false},
		"the same, if memory is unknown": {memory / 4, memory / 4, 0, true},
	} {
		image := snapshot.Info{Counts: full(test.image), Bytes: test.image + test.image/8}
		err := checkRestoreMemory(full(test.running), image, test.available)
		if refusal, ok := errors.AsType[*Error](err); test.fits != (err == nil) || err != nil && (!ok || refusal.Reason != LargeImage) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
