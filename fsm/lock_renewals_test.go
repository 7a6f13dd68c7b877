package fsm_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// singly returns the renewals of c as separate commands, or nil if c is something else.
func singly(c *fsm.Command) (all []*fsm.Command) {
	if op, ok := c.Op.(*fsm.Renewals); ok {
		for _, one := range op.Each {
			all = append(all, &fsm.Command{Stamp: c.Stamp, Request: one.Request, Op: &one.Renew})
		}
	}
	return all
}

func renewalOf(r fsm.Request, op fsm.Renew) fsm.Renewal {
	return fsm.Renewal{Request: fsm.NewCommand(r, &op).Request, Renew: op}
}

// If this fails, the fate of a renewal depends on the others that share its log entry.
func TestRenewalsEqualSingleRenewals(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		run(t, scripts().Draw(t, "history"), func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
			if d.Op != fsm.KindRenewals {
				return
			}
			var entries [][]byte
			single := before.Begin()
			for i, c := range singly(e.c) {
				h.same("decision", d.Each[i], single.Apply(e.at, c))
				entries = append(entries, fsm.Encode(c))
			}
			if !bytes.Equal(image(t, after), image(t, single.State())) {
				h.fatalf("single renewals lead to another state")
			}
			joined := fsm.JoinRenewals(entries)
			fsm.Restamp(joined, e.c.Stamp)
			h.same("log entry", joined, fsm.Encode(&fsm.Command{Stamp: e.c.Stamp, Op: e.c.Op}))
		})
	})
}

// If this fails, a waiter does not learn that it has the lock, because renewals moved the clock.
func TestRenewalsReportEndedWaits(t *testing.T) {
	w := newWorld(t)
	held := w.lock("k", "A", fsm.ModeIssue)
	w.do("wait", &fsm.Acquire{Resource: "k", Holder: "B", LeaseID: "b", TTLMs: 1_000, WaitMs: 60_000})
	b := w.s.Begin()
	d := b.Apply(fsm.Position{Index: 3, Term: 1}, &fsm.Command{
		Stamp: fsm.Stamp{Term: 1, ClockMs: held.DeadlineMs},
		Op: &fsm.Renewals{Each: []fsm.Renewal{
			renewalOf(fsm.Request{ID: "late"}, fsm.Renew{Resource: "k", LeaseID: held.LeaseID}),
			renewalOf(fsm.Request{ID: "new"}, fsm.Renew{Resource: "k", LeaseID: "b"}),
		}},
	})
	w.is(d.Each[0], fsm.OutcomeRefused, fsm.NotHolder)
	w.is(d.Each[1], fsm.OutcomeApplied, fsm.Renewed)
	if want := []fsm.Wait{{Resource: "k", RequestID: "wait"}}; !slices.Equal(b.EndedWaits(), want) {
		t.Errorf("ended waits: got %v, want %v", b.EndedWaits(), want)
	}
}

// If this fails, the refusal of a renewal calls a request ID forgotten that the store still knows.
func TestForbiddenRenewalFindsRecord(t *testing.T) {
	b := fsm.NewBuilder(fsm.Header{AccessControl: true, Settings: fsm.DefaultSettings(), Revision: 9, Horizon: 5})
	b.AddRecord(&fsm.Record{Key: "k\x00sealed", Op: fsm.KindSeal, Verdict: fsm.VerdictSealed, Revision: 9})
	w := newWorld(t)
	var err error
	if w.s, err = b.State(); err != nil {
		t.Fatal(err)
	}
	for id, horizon := range map[string]uint64{"sealed": 0, "forgotten": 5} {
		d := w.send(fsm.NewCommand(fsm.Request{ID: id, HasBase: true, Base: 1}, &fsm.Renew{Resource: "k", LeaseID: "l"}))
		if d.Outcome != fsm.OutcomeRefused || d.Horizon != horizon {
			t.Errorf("%s renewal: %s with horizon %d, want a refusal with %d", id, d.Code, d.Horizon, horizon)
		}
	}
}

// BenchmarkRenewal measures what each replica spends on a renewal of one of 100,000 leases.
func BenchmarkRenewal(b *testing.B) {
	const leases, together = 100_000, 250
	batch := fsm.New().Begin()
	at := fsm.Position{Index: 1, Term: 1}
	var first, second [][]byte
	for _, i := range rand.Perm(leases) {
		op := &fsm.Renew{Resource: fmt.Sprint("leases/", i), LeaseID: fmt.Sprintf("%026d", i)}
		batch.Apply(at, fsm.NewCommand(fsm.Request{ID: "lock"},
			&fsm.Acquire{Resource: op.Resource, Holder: "h", LeaseID: op.LeaseID, TTLMs: 15_000}))
		first = append(first, fsm.Encode(fsm.NewCommand(fsm.Request{ID: "1" + op.LeaseID}, op)))
		second = append(second, fsm.Encode(fsm.NewCommand(fsm.Request{ID: "2" + op.LeaseID}, op)))
	}
	all := append(first, second...)
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += together {
		c, err := fsm.Decode(fsm.JoinRenewals(all[i%len(all):][:together]))
		if err != nil {
			b.Fatal(err)
		}
		c.Stamp = fsm.Stamp{Term: 1, ClockMs: int64(1 + i/together)}
		if d := batch.Apply(at, c).Each[0]; d.Outcome != fsm.OutcomeApplied {
			b.Fatal(d.Outcome, d.Code)
		}
	}
}
