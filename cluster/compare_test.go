package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

// TestStoreStopsWhenItDiffers: if this fails, a replica with a different state keeps answering. The
// next audit must stop it, and the error must say between which entries the difference arose.
func TestStoreStopsWhenItDiffers(t *testing.T) {
	entry := func(index uint64, op fsm.Op) *raft.Log {
		c := fsm.NewCommand(fsm.Request{ID: "r"}, op)
		c.Stamp = fsm.Stamp{Term: 1, ClockMs: 1_000}
		return &raft.Log{Index: index, Term: 1, Data: fsm.Encode(c)}
	}
	put := func(value string) fsm.Op { return &fsm.Put{Key: "k", Value: []byte(value)} }
	var failed error
	replica := func(value string) *store {
		s := newStore(func(err error) { failed = err })
		s.ApplyBatch([]*raft.Log{entry(4, &fsm.Audit{}), entry(5, put(value)), entry(6, &fsm.Audit{})})
		return s
	}
	right, wrong := replica("v"), replica("w")
	last := right.head.Load().Audit
	next := []*raft.Log{entry(7, &fsm.Audit{Index: last.Index, Sum: last.Sum}), entry(8, put("after"))}
	for _, answer := range right.ApplyBatch(next) {
		if _, decided := answer.(*fsm.Decision); !decided || failed != nil {
			t.Fatalf("the right replica answers %v and fails with %v", answer, failed)
		}
	}
	for _, answer := range wrong.ApplyBatch(next) {
		if answer != errBroken {
			t.Errorf("the wrong replica answers %v", answer)
		}
	}
	var differs *DiffersError
	if !errors.As(failed, &differs) || differs.From != 4 || differs.To != 6 || !strings.Contains(failed.Error(), "entries 5 to 6") {
		t.Errorf("the wrong replica fails with %v", failed)
	}
	if got := string(wrong.state().Entry("k").Now.Data); got != "w" {
		t.Errorf("it went on to %q", got)
	}
}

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
		if got := auditDue(head, c.since); got != c.due {
			t.Errorf("entry %d, audited %d, %s ago: %v", c.index, c.audited, c.since, got)
		}
	}
}
