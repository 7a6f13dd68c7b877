package fsm_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/briefid"
	"github.com/fencekv/fencekv/snapshot"
)

// protectedWorld returns a store with access control and three members, which remembers so many requests.
func protectedWorld(t *testing.T, level uint64, maxRequests, retentionMs int64) *world {
	h := fsm.New().Header()
	h.Level, h.AccessControl = level, true
	h.Settings.MaxRequests, h.Settings.RequestRetentionMs = maxRequests, retentionMs
	b := fsm.NewBuilder(h)
	addPrincipals(b)
	for _, name := range []string{"n1", "n2", "n3"} {
		b.AddMember(&fsm.Member{Name: name, ServerID: name, Format: level})
	}
	w := newWorld(t)
	w.s, _ = b.State()
	return w
}

func briefID(n uint64) string { return briefid.From(fmt.Sprintf("%032x", n)) }

// newPut returns a new request of a principal, as the clients make it or with an ID that the caller chose.
func (w *world) newPut(principal, key string, brief bool) *fsm.Command {
	r := fsm.Request{ID: fmt.Sprint("own", w.at.Index), Author: principal, Credential: "of-" + principal}
	if brief {
		r.ID, r.HasBase, r.Base = briefID(w.at.Index), true, w.s.Revision()
	}
	return fsm.NewCommand(r, &fsm.Put{Key: key})
}

func (w *world) fromSnapshot() *fsm.State {
	w.t.Helper()
	var file bytes.Buffer
	if _, err := snapshot.Write(&file, w.s); err != nil {
		w.t.Fatal(err)
	}
	s, info, err := snapshot.Read(&file, snapshot.NoLimit)
	if err != nil {
		w.t.Fatal(err)
	}
	records := func(s *fsm.State) []any {
		return []any{slices.Collect(s.LastingRecords()), slices.Collect(s.BriefRecords()), slices.Collect(s.RecordGaps())}
	}
	if diff := cmp.Diff(append(records(w.s), w.s.Counts()), append(records(s), info.Counts)); diff != "" {
		w.t.Fatalf("-written +read:\n%s", diff)
	}
	return s
}

// If this fails, a write runs twice that level 3 would have replayed, or a seal denies a write that took effect.
// The model is a store of level 3 with space for every record, which gets the same history.
func TestNoRequestRunsTwice(t *testing.T) {
	const retentionMs = 120_000
	seen := map[fsm.Code]int{}
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 1))
		w, model := protectedWorld(t, fsm.Level4, 400, retentionMs), protectedWorld(t, fsm.Level3, 1e6, retentionMs)
		var sent []*fsm.Command
		for step := range 2_500 {
			w.sleep(random.Int64N(200))
			model.clock = w.clock
			var c *fsm.Command
			switch n := random.IntN(1_000); {
			case n == 0:
				w.as, model.as = "root", "root"
				w.restore(fmt.Sprint(step), w.fromSnapshot(), 0)
				model.restore(fmt.Sprint(step), model.s, 0)
				w.as = ""
				continue
			case n < 3:
				w.s = w.fromSnapshot()
				continue
			case n < 20:
				w.do("", &fsm.Tick{})
				continue
			case n < 28:
				c = w.newPut("bob", "app/slow", true)
			case n < 70:
				c = w.newPut("ann", "fast/chosen", false)
			default:
				c = w.newPut([]string{"ann", "root"}[n%2], fmt.Sprint("fast/", n%7), true)
			}
			w.is(w.send(c), fsm.OutcomeApplied, fsm.Written)
			model.is(model.send(c), fsm.OutcomeApplied, fsm.Written)
			sent = append(sent, c)

			first := sent[len(sent)-1-random.IntN(min(len(sent), 1_300))]
			scope, r, op := fsm.Scope(first.Op), first.Request, first.Op
			if model.s.Record(scope, r.ID) == nil {
				continue
			}
			reliedOn := !r.HasBase || r.Author == "bob" || w.clock-first.Stamp.ClockMs < fsm.BriefRecordMs
			if reliedOn && w.s.Record(scope, r.ID) == nil {
				t.Fatalf("seed %d: %+v is forgotten after %d ms", seed, r, w.clock-first.Stamp.ClockMs)
			}
			if random.IntN(4) == 0 {
				r.HasBase, r.Base = false, 0
			}
			if random.IntN(4) == 0 {
				op, r.Author, r.Credential = &fsm.Seal{Scope: scope}, "root", "of-root"
			}
			trial := *w
			d := trial.send(fsm.NewCommand(r, op))
			seen[d.Code]++
			if d.Outcome != fsm.OutcomeReplayed && (d.Code == fsm.Written || earlierCopy(d) != "unknown") {
				t.Fatalf("seed %d: %T of %+v got %s %s, although it took effect before", seed, op, r, d.Outcome, d.Code)
			}
		}
	}
	for _, code := range []fsm.Code{fsm.Written, fsm.RequestExpired, fsm.Sealed} {
		if seen[code] == 0 {
			t.Errorf("no resend got %s", code)
		}
	}
}

// If this fails, a fast writer has the late requests of other teams refused or can't release its locks, or its
// requests run twice once it has stopped.
func TestGapConcernsOnlyItsWriter(t *testing.T) {
	w := protectedWorld(t, fsm.Level4, 100, 600_000)
	w.as = "ann"
	lock := w.do("lock", &fsm.Acquire{Resource: "fast/1/lock", Holder: "A", LeaseID: "a", TTLMs: 600_000})
	late := w.newPut("root", "fast/1", true)
	var sent []*fsm.Command
	for i := range 100 {
		w.sleep(1_000)
		sent = append(sent, w.newPut("ann", fmt.Sprint("fast/", i%3), true))
		w.send(sent[i])
	}
	w.is(w.send(sent[50]), fsm.OutcomeRefused, fsm.RequestExpired)
	w.is(w.send(late), fsm.OutcomeApplied, fsm.Written)
	w.is(w.do(briefID(0), &fsm.Release{Resource: "fast/1/lock", LeaseID: lock.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	for range 30 {
		w.sleep(1_000)
		w.send(w.newPut("ann", "fast/1", true))
	}
	if d := w.do(briefID(0), &fsm.Release{Resource: "fast/1/lock", LeaseID: lock.LeaseID}); earlierCopy(d) != "unknown" {
		t.Errorf("the release took effect, but its resend got %s, %s", d.Code, earlierCopy(d))
	}
	w.sleep(fsm.BriefRecordMs)
	w.send(late)
	w.sleep(581_000) // only the newest records are left
	w.as = ""
	w.do("", &fsm.Tick{})
	if gaps := slices.Collect(w.s.RecordGaps()); len(gaps) > 0 {
		t.Errorf("still there: %+v", gaps)
	}
	w.is(w.send(sent[50]), fsm.OutcomeRefused, fsm.RequestExpired)
}
