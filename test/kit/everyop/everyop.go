// Package everyop lets a test run every operation of package fsm, and prove that it has. The freeze, the
// simulation and the fault test share its scenarios, so a new operation needs only one.
package everyop

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// Kinds returns all kinds of operation that this build has, in order.
func Kinds() (all []fsm.Kind) {
	for number := range 256 {
		if kind := fsm.Kind(number); kind.String() != "" {
			all = append(all, kind)
		}
	}
	return all
}

// Tally counts operations by kind.
type Tally map[fsm.Kind]int

// Add counts op, and the operations inside it that have no log entries of their own.
func (t Tally) Add(op fsm.Op) {
	t[op.Kind()]++
	switch op := op.(type) {
	case *fsm.Renewals: // a leader logs even a single renewal like this
		t[fsm.KindRenew] += len(op.Each)
	case *fsm.Txn:
		for _, one := range op.Ops {
			if one.Kind() == fsm.KindCheck {
				t[fsm.KindCheck]++
			}
		}
	}
}

// Missing returns the kinds that were never counted.
func (t Tally) Missing() (missing []fsm.Kind) {
	for _, kind := range Kinds() {
		if t[kind] == 0 {
			missing = append(missing, kind)
		}
	}
	return missing
}

// Need fails the test for each kind that was never counted.
func (t Tally) Need(test testing.TB) {
	test.Helper()
	for _, kind := range t.Missing() {
		test.Errorf("the operation %s never ran", kind)
	}
}
