package fsm_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, a waiter gets a token that was issued before its cluster started from old files: its
// predecessor's lease is overdue, and ends in the very entry that should come before all grants.
func TestAdvanceTokensComesBeforeGrants(t *testing.T) {
	s, index := fsm.New(), uint64(0)
	apply := func(clockMs int64, op fsm.Op) {
		index++
		c := fsm.NewCommand(fsm.Request{ID: fmt.Sprint(index)}, op)
		c.Stamp = fsm.Stamp{Term: 1, ClockMs: clockMs}
		s, _ = s.Apply(fsm.Position{Index: index, Term: 1}, c)
	}
	apply(0, &fsm.Raise{Level: fsm.Level2})
	apply(0, &fsm.Acquire{Resource: "job", Holder: "a", LeaseID: "a", TTLMs: 1000})
	apply(0, &fsm.Acquire{Resource: "job", Holder: "b", LeaseID: "b", TTLMs: 1000, WaitMs: 60_000})
	apply(1001, &fsm.AdvanceTokens{Above: 500})
	apply(1001, &fsm.Tick{})
	if lock := s.Fence("job").Lock; lock == nil || lock.Holder != "b" || lock.Token != 501 {
		t.Errorf("the lock is %+v, want b's with token 501", lock)
	}
	if apply(1001, &fsm.AdvanceTokens{Above: 7}); s.Token() != 501 {
		t.Errorf("the newest token fell to %d", s.Token())
	}
}
