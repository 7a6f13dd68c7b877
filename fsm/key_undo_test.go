package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, a store that is nearly full takes a change and then refuses its undo.
func TestUndoFitsUnlessRefused(t *testing.T) {
	old, next := strings.Repeat("o", 1000), []byte(strings.Repeat("n", 500))
	change := &fsm.Txn{Resource: "app/", Ops: []fsm.Op{&fsm.Put{Key: "app/a", Value: next}, &fsm.Delete{Key: "app/b"}, &fsm.Put{Key: "app/c", Value: next}}}
	undo := &fsm.Txn{Resource: "app/", Ops: []fsm.Op{&fsm.Put{Key: "app/a", Value: []byte(old)}, &fsm.Put{Key: "app/b", Value: []byte(old)}, &fsm.Delete{Key: "app/c"}}}
	for free := int64(0); free <= 8000; free += 100 {
		w := newLevel2(t, "c")
		w.retain("app/", 90*dayMs)
		for i := range 10 {
			w.write("app/b", fmt.Sprint(i))
		}
		w.write("app/a", old)
		w.write("app/b", old)
		settings := w.s.Settings()
		settings.MaxSize = w.s.Counts().Bytes + free
		w.next(&fsm.Configure{Settings: settings})
		refused := w.s.RefusesUndo(fsm.Request{}, change) != nil
		fits := w.next(change).Outcome == fsm.OutcomeApplied && w.next(undo).Outcome == fsm.OutcomeApplied
		if !refused && !fits || refused && free >= 7000 {
			t.Errorf("with %d free bytes: refused is %v, fits is %v", free, refused, fits)
		}
	}
}
