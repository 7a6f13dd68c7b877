package snapshot

import (
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// stateCounts adds up the records of a snapshot to what State.Counts returns.
type stateCounts fsm.Counts

func (t *stateCounts) add(record any) {
	switch record := record.(type) {
	case *fsm.Entry:
		switch {
		case !record.Now.Deleted:
			t.Keys++
			t.Bytes += record.Size()
		case record.IsRetained():
			t.Tombstones++
			t.Bytes += record.Size()
		default:
			t.Tombstones++
			t.DeletedBytes += record.Size()
		}
	case *fsm.RetainedValue:
		t.Bytes += record.Size()
	case *fsm.Fence:
		t.Fences++
		t.Bytes += record.Size()
		if record.Lock != nil {
			t.Locks++
		}
	case required:
		t.Bytes += fsm.RequiredSize(string(record))
	case *fsm.Record:
		t.Requests++
		t.RequestBytes += record.Size()
	case *shortRun:
		t.Requests += int64(len(record.records))
		t.RequestBytes += int64(len(record.records)) * shortrecord.Size
	case hashRun:
		t.RequestBytes += int64(len(record)) * shortrecord.BareSize
	case *fsm.Waiter:
		t.Waiters++
		t.Bytes += record.Size()
	case *fsm.LeaseKey:
		t.Bytes += record.Size()
	case *fsm.SlotChoice:
		t.Bytes += record.Size()
	case *fsm.Lifetime:
		t.Lifetimes++
		t.Bytes += record.Size()
	case *fsm.Member:
		t.Members++
	case *fsm.Principal:
		t.Principals++
	case *fsm.Credential:
		t.Credentials++
	case *fsm.Event:
		t.Events++
	}
}

// size returns the size of the state, deleted keys and request records included.
func (t *stateCounts) size() int64 { return t.Bytes + t.DeletedBytes + t.RequestBytes }
