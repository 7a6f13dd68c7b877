package machine

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

// TestEveryWaiterIsWoken: one entry can grant more locks than the evidence log keeps events. If
// this fails, some callers hold a lock without knowing it.
func TestEveryWaiterIsWoken(t *testing.T) {
	const callers = fsm.MaxEvents + 1_000
	s := NewStore(func(err error) { t.Error(err) }, nil)
	index := uint64(0)
	apply := func(id string, clockMs int64, op fsm.Op) {
		index++
		command := fsm.NewCommand(fsm.Request{ID: id}, op)
		command.Stamp = fsm.Stamp{Term: 1, ClockMs: clockMs}
		s.Apply(&raft.Log{Index: index, Term: 1, Data: fsm.Encode(command)})
	}
	apply("all", 0, &fsm.Acquire{Resource: "jobs/", Holder: "all", LeaseID: "all", TTLMs: 10_000})
	var woken []chan struct{}
	for i := range callers {
		id := fmt.Sprint("c", i)
		apply(id, 0, &fsm.Acquire{Resource: "jobs/" + id, Holder: id, LeaseID: id, TTLMs: 60_000, WaitMs: 60_000})
		ready, stop := s.Decided(fsm.Wait{Resource: "jobs/" + id, RequestID: id})
		defer stop()
		woken = append(woken, ready)
	}
	apply("", 10_000, &fsm.Tick{})
	if locks := s.State().Counts().Locks; locks != callers {
		t.Fatalf("%d locks were granted to %d callers", locks, callers)
	}
	for i, ready := range woken {
		select {
		case <-ready:
		default:
			t.Fatalf("caller %d holds its lock but was not woken", i)
		}
	}
}
