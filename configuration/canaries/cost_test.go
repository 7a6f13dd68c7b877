package canaries_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// fleet is one service of 3,000 instances and 100 keys, with a write that nobody has tried.
type fleet struct {
	tb      testing.TB
	s       *fsm.State
	reports []string
	service canaries.Service
}

const layer = "cfg/web/"

func newFleet(tb testing.TB) *fleet {
	f := &fleet{tb: tb, s: fsm.New()}
	f.apply(&fsm.Raise{Level: fsm.KnownLevel()})
	for n := range 100 {
		f.apply(&fsm.Put{Key: fmt.Sprint(layer, n), Value: []byte("old")})
	}
	for n := range 3000 {
		f.reports = append(f.reports, fmt.Sprint(wire.RolloutPrefix, layer, wire.ConsumerInfix, n))
		f.reportHealthy(f.reports[n])
	}
	f.apply(&fsm.Put{Key: layer + "0", Value: []byte("new")})
	f.service, _ = canaries.ServiceOf(f.s, fsm.Who{}, []string{layer}, f.reports[0])
	return f
}

func (f *fleet) apply(op fsm.Op) {
	c := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("id-", f.s.Index())}, op)
	c.Stamp = fsm.Stamp{Term: 1, WallMs: time.Now().UnixMilli()}
	var d fsm.Decision
	if f.s, d = f.s.Apply(fsm.Position{Index: f.s.Index() + 1, Term: 1}, c); d.Outcome == fsm.OutcomeRefused {
		f.tb.Fatalf("the store refuses %s: %s", d.Op, d.Code)
	}
}

func (f *fleet) reportHealthy(key string) {
	revision := f.s.Revision()
	value, _ := json.Marshal(wire.ConsumerReport{
		Name: key, Prefixes: []string{layer}, State: wire.ConsumerHealthy, Revision: revision, Running: revision, Stages: true, HasCheck: true,
	})
	put := &fsm.Put{Key: key, Value: value, ContentType: wire.TypeJSON}
	f.apply(&fsm.Acquire{Resource: key, Holder: "web", LeaseID: fmt.Sprint("lease-", f.s.Index()), TTLMs: 15_000, Put: put, Replace: true})
}

func (f *fleet) decide() *canaries.Decision { return canaries.Decide(f.s, f.service, time.Now()) }

// If this fails, each report of a large fleet causes a walk over all others, or wakes all polls.
func TestReportsOfAChangeAreNoNews(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	first, canary := f.decide(), f.reports[len(f.reports)-1]
	if !first.For(f.s, canaries.Caller{Key: canary}).IsChosen || f.decide().IsNewsSince(first) {
		t.Fatal("the youngest must be the canary, and stay that")
	}
	f.reportHealthy(canary)
	released := f.decide()
	if first.IsCurrent(f.s) || !released.IsNewsSince(first) {
		t.Error("the canary's health must be news")
	}
	f.reportHealthy(f.reports[0])
	if !released.IsCurrent(f.s) {
		t.Error("a report after the canary's causes a new decision")
	}
}

// BenchmarkDecide measures what a node does once for a service, and what it does for each request.
func BenchmarkDecide(b *testing.B) {
	f := newFleet(b)
	b.Run("service", func(b *testing.B) {
		for b.Loop() {
			f.decide()
		}
	})
	ask := func(b *testing.B) {
		d := f.decide()
		for b.Loop() {
			canaries.ServiceOf(f.s, fsm.Who{}, []string{layer}, f.reports[0])
			d.IsCurrent(f.s)
			d.For(f.s, canaries.Caller{Key: f.reports[0]})
		}
	}
	b.Run("waiting", ask)
	f.reportHealthy(f.reports[1])
	b.Run("released", ask)
}
