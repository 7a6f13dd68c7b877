package fsm_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// TestAudit: replicas with the same log agree at every audit. A replica that applied any entry
// differently is found at the next one.
func TestAudit(t *testing.T) {
	log := []fsm.Op{
		&fsm.Put{Key: "a", Value: []byte("v")}, &fsm.Acquire{Resource: "a", Holder: "h", LeaseID: "l", TTLMs: 5_000},
		&fsm.Put{Key: "b", Value: []byte("v"), Token: 9}, &fsm.Delete{Key: "b"}, &fsm.Tick{},
	}
	replica := func(change int) (*fsm.State, fsm.AuditedSum) {
		w := newWorld(t)
		w.is(w.do("", &fsm.Audit{}), fsm.OutcomeApplied, fsm.Agrees)
		for i, op := range log {
			if i == change {
				op = &fsm.Put{Key: "a", Value: []byte("another")}
			}
			w.sleep(10)
			w.do(fmt.Sprint("r", i), op)
		}
		w.is(w.do("", &fsm.Audit{}), fsm.OutcomeApplied, fsm.Agrees)
		return w.s, w.s.LastAudit()
	}
	right, want := replica(-1)
	if twin, audited := replica(-1); audited != want || twin.Sum() != right.Sum() {
		t.Fatalf("the same log gives %+v and %+v", want, audited)
	}
	if want.From != 1 || want.Index != uint64(len(log)+2) {
		t.Fatalf("the audit is %+v", want)
	}
	at := fsm.Position{Index: want.Index + 1, Term: 1}
	audit := fsm.NewCommand(fsm.Request{}, &fsm.Audit{Index: want.Index, Sum: want.Sum})
	next, d := right.Apply(at, audit)
	if d.Code != fsm.Agrees || next.LastAudit().From != want.Index || next.LastAudit().Index != at.Index {
		t.Fatalf("a right replica is told %+v, then %+v", d, next.LastAudit())
	}
	for change := range log {
		wrong, _ := replica(change)
		if next, d := wrong.Apply(at, audit); d.Code != fsm.Differs || next.LastAudit().Index != want.Index {
			t.Errorf("a replica with another entry %d is told %+v, then %+v", change, d, next.LastAudit())
		}
	}
}
