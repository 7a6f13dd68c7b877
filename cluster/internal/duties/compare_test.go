package duties

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// TestAuditDue: with traffic, an audit is due once a minute or after ten thousand entries. Without
// traffic none is due, or audits would fill the log of an idle cluster.
func TestAuditDue(t *testing.T) {
	for _, c := range []struct {
		index, audited uint64
		since          time.Duration
		due            bool
	}{
		{100, 100, time.Hour, false},
		{101, 100, time.Minute - 1, false},
		{101, 100, time.Minute, true},
		{10_099, 100, 0, false},
		{10_100, 100, 0, true},
	} {
		head := &fsm.Head{Index: c.index, Audit: fsm.AuditedSum{Index: c.audited}}
		if got := AuditDue(head, c.since); got != c.due {
			t.Errorf("entry %d, audited %d, %s ago: %v", c.index, c.audited, c.since, got)
		}
	}
}
