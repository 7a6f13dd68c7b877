package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
)

// resends gives one history to a store with a tiny table of request records, and to its model. That is a store
// of level 3, which has space for every record and keeps it whole.
type resends struct {
	t            *testing.T
	random       *rand.Rand
	store, model *world
	token        uint64 // of the lock on fast/locked/
	sent         []*fsm.Command
	seen         map[fsm.Code]int
}

// If this fails, a write runs twice that level 3 would have replayed, a replay or a look-up has wrong numbers, or a
// seal denies a write that took effect.
func TestNoRequestRunsTwice(t *testing.T) {
	const retentionMs = 120_000
	for name, c := range map[string]struct {
		level   uint64
		seeds   uint64
		steps   int
		pauseMs int64 // between two writes, at most
		raiseAt int
	}{
		"level 4": {fsm.Level4, 3, 2_500, 200, -1},
		"newest":  {fsm.KnownLevel(), 2, 9_000, 40, -1},
		"upgrade": {fsm.Level4, 1, 9_000, 40, 1_000},
	} {
		t.Run(name, func(t *testing.T) {
			seen := map[fsm.Code]int{}
			for seed := range c.seeds {
				t.Log("seed", seed)
				r := resends{
					t: t, random: rand.New(rand.NewPCG(seed, 1)), seen: seen,
					store: protectedWorld(t, c.level, 400, retentionMs), model: protectedWorld(t, fsm.Level3, 1e6, retentionMs),
				}
				r.lock()
				for step := range c.steps {
					if step == c.raiseAt {
						r.store.is(r.store.do("", &fsm.Raise{Level: fsm.KnownLevel()}), fsm.OutcomeApplied, fsm.Recorded)
					}
					if r.store.s.Level() == fsm.Level4 {
						r.store.sleep(r.random.Int64N(200))
					} else {
						r.store.sleep(r.random.Int64N(c.pauseMs))
					}
					r.model.clock = r.store.clock
					r.step(step)
				}
			}
			for _, code := range []fsm.Code{fsm.Written, fsm.Deleted, fsm.Touched, fsm.RequestMismatch, fsm.RequestExpired, fsm.Sealed} {
				if seen[code] == 0 {
					t.Errorf("no resend got %s", code)
				}
			}
		})
	}
}

func (r *resends) lock() {
	for _, w := range []*world{r.store, r.model} {
		id := fmt.Sprint("lock", w.s.Revision())
		acquire := &fsm.Acquire{Resource: "fast/locked/", Holder: "A", LeaseID: id, TTLMs: fsm.MaxTTLMs}
		r.token = w.send(fsm.NewCommand(fsm.Request{ID: id, Author: "ann", Credential: "of-ann"}, acquire)).Token
	}
}

func (r *resends) step(step int) {
	w := r.store
	switch n := r.random.IntN(2_000); {
	case n == 0:
		w.as, r.model.as = "root", "root"
		w.restore(fmt.Sprint(step), w.fromSnapshot(), 0)
		r.model.restore(fmt.Sprint(step), r.model.s, 0)
		w.as = ""
		r.lock()
	case n < 3:
		w.s = w.fromSnapshot()
	case n < 40:
		w.do("", &fsm.Tick{})
	case n < 50:
		r.write(w.newPut("bob", "app/slow", true))
	case n < 130:
		r.write(w.newPut("ann", "fast/chosen", false))
	case n < 150:
		r.write(fsm.NewCommand(w.newPut("ann", "k", n%2 == 0).Request, &fsm.Delete{Key: "fast/chosen"}))
	case n < 170:
		r.write(fsm.NewCommand(w.newPut("ann", "k", true).Request, &fsm.Touch{Resource: "fast/locked/", Token: r.token}))
	case n < 400:
		r.write(fsm.NewCommand(w.newPut("ann", "k", true).Request, &fsm.Put{Key: "fast/locked/k", Token: r.token}))
	default:
		r.write(w.newPut([]string{"ann", "root"}[n%2], fmt.Sprint("fast/", n%7), true))
	}
}

// write sends a new request, and then asks about an earlier one.
func (r *resends) write(c *fsm.Command) {
	r.same("a new request", r.model.send(c), r.store.send(c))
	r.sent = append(r.sent, c)

	first := r.sent[len(r.sent)-1-r.random.IntN(min(len(r.sent), int(r.model.s.Counts().Requests)))]
	scope, request := fsm.Scope(first.Op), first.Request
	want, got := r.model.s.Record(scope, request.ID), r.store.s.Record(scope, request.ID)
	if want == nil {
		return
	}
	ageMs := r.store.clock - first.Stamp.ClockMs
	if got != nil {
		r.same("a look-up", want.Decision(), got.Decision())
		r.same("its author", fsm.Decision{Author: want.Principal}, fsm.Decision{Author: got.Principal})
	} else if !request.HasBase || request.Author == "bob" || ageMs < fsm.BriefRecordMs {
		r.t.Fatalf("%+v is forgotten after %d ms", request, ageMs)
	}

	again := r.vary(first)
	store, model := *r.store, *r.model
	d := store.send(again)
	r.seen[d.Code]++
	if kept := store.s.Record(scope, request.ID); kept != nil && kept.Revision == want.Revision { // it may just have gone
		r.same("a resend", model.send(again), d)
	} else if earlierCopy(d) != "unknown" {
		r.t.Fatalf("%T of %s got %s %s, although %s has sent it before", again.Op, again.Request.Author, d.Outcome, d.Code, request.Author)
	}
}

// vary returns a request with the ID of first.
func (r *resends) vary(first *fsm.Command) *fsm.Command {
	request, op := first.Request, first.Op
	if r.random.IntN(4) == 0 {
		request.HasBase, request.Base = false, 0
	}
	switch r.random.IntN(8) {
	case 0, 1:
		op, request.Author = &fsm.Seal{Scope: fsm.Scope(op)}, "root"
	case 2:
		op = &fsm.Acquire{Resource: fsm.Scope(op), Holder: "B", LeaseID: "b", TTLMs: 1_000}
	case 3:
		if put, ok := op.(*fsm.Put); ok {
			op = &fsm.Put{Key: put.Key, Token: put.Token, Value: []byte("other")}
		}
	case 4, 5:
		if r.store.s.Level() > fsm.Level4 { // which lets such a request run
			request.Author = "root"
		}
	}
	request.Credential = "of-" + request.Author
	return fsm.NewCommand(request, op)
}

// same compares what callers see of two decisions.
func (r *resends) same(what string, want, got fsm.Decision) {
	r.t.Helper()
	got.Fingerprint, got.PromisedUntilMs = want.Fingerprint, 0
	if !reflect.DeepEqual(want, got) {
		r.t.Fatalf("%s at %d ms (-model +store):\n%s", what, r.store.clock, cmp.Diff(want, got))
	}
}
