package admit

import (
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
)

// counted returns everything that g counts at the moment, by name.
func counted(g *Gate) map[string]int64 {
	all := map[string]int64{
		"requests": g.requests.Load(), "waiters": g.waiting[ForLock].Load(), "watchers": g.Usage().Watchers, "links": g.Usage().Links,
		"bodies": g.bodies.used.Load(), "answers": g.answers.used.Load(), "builders": int64(len(g.builders)),
		"scans": int64(len(g.scans.of)), "strangers": int64(len(g.strangers.counts)),
	}
	for name, use := range map[string]*inUse[string]{
		"in flight": &g.inFlight, "holders": &g.holdersInFlight, "watches": &g.watches,
		"own bodies": &g.bodies.byPrincipal, "own answers": &g.answers.byPrincipal,
	} {
		all[name] = use.counts["bill"]
	}
	for name, count := range all {
		if count == 0 {
			delete(all, name)
		}
	}
	return all
}

// If this fails, a node loses capacity with each request until it refuses all, or exceeds its limits.
func TestReleaseGivesEverythingBack(t *testing.T) {
	type counts = map[string]int64
	bill := Caller{Principal: "bill", Limits: fsm.PrincipalLimits{InFlight: 1, Watches: 1, Rate: 10}}
	for name, test := range map[string]struct {
		class  Class
		caller Caller
		then   func(*Ticket) error
		want   counts
	}{
		"write":    {Ordinary, bill, func(k *Ticket) error { return k.HoldBody(5) }, counts{"requests": 1, "in flight": 1, "bodies": 5, "own bodies": 5}},
		"renewal":  {Holder, bill, (*Ticket).Enter, counts{"requests": 1, "holders": 1}},
		"stranger": {Ordinary, Caller{Stranger: netip.MustParsePrefix("192.0.2.1/32")}, (*Ticket).Enter, counts{"requests": 1, "strangers": 1}},
		"waiter":   {Ordinary, bill, func(k *Ticket) error { return k.StartWaiting(ForLock) }, counts{"waiters": 1}},
		"link":     {Ordinary, Caller{}, func(k *Ticket) error { return k.StartWaiting(ForCalls) }, counts{"links": 1}},
		"watch":    {Ordinary, bill, func(k *Ticket) error { return k.StartWatch("bill", bill.Limits) }, counts{"watchers": 1, "watches": 1}},
		"list": {
			Ordinary, bill, func(k *Ticket) error { return errors.Join(k.StartBuilding(t.Context(), "bill"), k.HoldAnswer(7)) },
			counts{"requests": 1, "in flight": 1, "answers": 7, "own answers": 7, "builders": 1, "scans": 1},
		},
		"batch after a line": {
			Ordinary, bill, func(k *Ticket) error {
				line := k.Part()
				defer line.Release()
				_, err := k.Admit(bill, true)
				return errors.Join(err, line.Enter(), line.HoldBody(5))
			},
			counts{"requests": 1, "in flight": 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := NewGate(t.Context(), Limits{Requests: 2, Waiters: 1, Bodies: 100, Answers: 100})
			ticket := g.NewTicket(test.class)
			_, err := ticket.Admit(test.caller, true)
			if err := errors.Join(err, test.then(&ticket)); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.want, counted(g)); diff != "" {
				t.Errorf("during the request (-want +got):\n%s", diff)
			}
			for range 2 {
				ticket.Release()
				if left := counted(g); len(left) > 0 {
					t.Errorf("after Release: %v", left)
				}
			}
		})
	}
}

// If this fails, every write makes more work for the garbage collector.
func TestTicketAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(t.Context(), Limits{Requests: 1, Bodies: 100, SmallBody: 10})
		bill := Caller{Principal: "bill", Limits: fsm.PrincipalLimits{InFlight: 1, Rate: 1000}}
		allocations := testing.AllocsPerRun(100, func() {
			ticket := g.NewTicket(Ordinary)
			defer ticket.Release()
			if _, err := ticket.Admit(bill, true); err != nil || ticket.HoldBody(5) != nil {
				t.Error("the write is refused")
			}
		})
		if allocations != 0 {
			t.Errorf("%v allocations for a write", allocations)
		}
	})
}

// If this fails, a flood of refused requests keeps renewals out of the share that is kept for them.
func TestRefusedRequestsTakeNoPlace(t *testing.T) {
	const most = 15
	var count atomic.Int64
	count.Store(most)
	var flood sync.WaitGroup
	var over atomic.Bool
	defer flood.Wait()
	defer over.Store(true)
	for range 4 {
		flood.Go(func() {
			for !over.Load() {
				countUpTo(&count, most)
			}
		})
	}
	for range 500_000 {
		if !countUpTo(&count, most+1) {
			t.Fatal("the last place was taken by a request that was refused")
		}
		count.Add(-1)
	}
}
