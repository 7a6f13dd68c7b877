package fsm_test

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

func waitFor(w *world, id string) fsm.Decision {
	w.t.Helper()
	return w.do(id, &fsm.Acquire{Resource: "job", Holder: id, LeaseID: id, TTLMs: 600_000, WaitMs: 600_000})
}

func hangUp(w *world, id string) {
	w.t.Helper()
	w.do("", &fsm.SetPresence{Waits: []fsm.Wait{{Resource: "job", RequestID: id}}})
}

func holderOfJob(w *world) string {
	if f := w.s.Fence("job"); f != nil && f.Lock != nil {
		return f.Lock.Holder
	}
	return ""
}

// If this fails, a lock stays with a dead waiter for a whole lease, or is taken from one that came back.
func TestAbsence(t *testing.T) {
	release := func(w *world) { w.do("release", &fsm.Release{Resource: "job", LeaseID: "first"}) }
	hangsUp := func(w *world) { hangUp(w, "second") }
	resends := func(w *world) { waitFor(w, "second") }
	connected := func(w *world) {
		w.do("", &fsm.SetPresence{Waits: []fsm.Wait{{Resource: "job", RequestID: "second"}}, Present: true})
	}
	renews := func(w *world) { w.do("renew", &fsm.Renew{Resource: "job", LeaseID: "second"}) }
	almost := func(w *world) { w.sleep(fsm.AbsenceMs - 1) }
	over := func(w *world) { w.sleep(fsm.AbsenceMs) }
	for name, c := range map[string]struct {
		steps []func(*world)
		want  string
	}{
		"gone before its turn":       {[]func(*world){hangsUp, over, release}, "third"},
		"gone at its turn":           {[]func(*world){hangsUp, release}, "third"},
		"back before its turn":       {[]func(*world){hangsUp, almost, resends, over, release}, "second"},
		"back after its turn":        {[]func(*world){hangsUp, release, almost, resends}, "second"},
		"back too late":              {[]func(*world){hangsUp, release, over, resends}, "third"},
		"renews without a resend":    {[]func(*world){hangsUp, release, renews}, "second"},
		"reported after its grant":   {[]func(*world){release, hangsUp}, "second"},
		"reported although it waits": {[]func(*world){hangsUp, release, connected}, "second"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.do("", &fsm.Raise{Level: fsm.Level2})
			for _, id := range []string{"first", "second", "third"} {
				waitFor(w, id)
			}
			for _, step := range c.steps {
				step(w)
			}
			over(w)
			w.do("", &fsm.Tick{})
			if got := holderOfJob(w); got != c.want {
				t.Errorf("%q holds the lock, want %q", got, c.want)
			}
		})
	}
}

// If this fails, two workers believe that they hold one lock. Whenever the leader reports whom, a caller
// that was told of its lock keeps it until it releases it.
func TestToldHolderHolds(t *testing.T) {
	seed.Check(t, func(r *rapid.T) {
		w := newWorld(t)
		w.do("", &fsm.Raise{Level: fsm.Level2})
		told, calls := "", [3]int{}
		for step := range 40 { // less time than a lease
			caller := rapid.IntRange(0, len(calls)-1).Draw(r, "caller")
			id := fmt.Sprint(caller, "-", calls[caller])
			wait := fsm.Wait{Resource: "job", RequestID: id}
			switch rapid.SampledFrom([]string{"send", "await", "absent", "present", "release", "sleep"}).Draw(r, "step") {
			case "send":
				if d := waitFor(w, id); d.Code == fsm.Granted {
					told = id
				} else if d.Outcome == fsm.OutcomeRefused {
					calls[caller]++
				}
			case "await":
				if !w.s.IsAbsent(wait) && w.s.Waiter("job", id) == nil && w.s.WaitResult(wait).Code == fsm.Granted {
					told = id
				}
			case "absent":
				hangUp(w, id)
			case "present":
				w.do("", &fsm.SetPresence{Waits: []fsm.Wait{wait}, Present: true})
			case "release":
				if told != "" {
					w.do(fmt.Sprint("release", step), &fsm.Release{Resource: "job", LeaseID: told})
					told = ""
				}
			case "sleep":
				w.sleep(rapid.SampledFrom([]int64{1, fsm.AbsenceMs - 1, fsm.AbsenceMs}).Draw(r, "ms"))
				w.do("", &fsm.Tick{})
			}
			if got := holderOfJob(w); told != "" && got != told {
				r.Fatalf("%s was told that it holds the lock, but %q holds it", told, got)
			}
			for a := range w.s.Absences() {
				if w.s.Waiter("job", a.RequestID) == nil && holderOfJob(w) != a.RequestID {
					r.Fatalf("the mark of %s outlives its acquire", a.RequestID)
				}
			}
		}
	})
}
