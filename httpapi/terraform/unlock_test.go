package terraform_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/terraform"
)

// If this fails, force-unlock reports success although the run can still replace the state, or it breaks
// a lock that was granted after it began.
func TestForceUnlockRacesWithAcquire(t *testing.T) {
	for name, c := range map[string]struct {
		races    int  // how many commands of the force-unlock come just after another program's acquire
		releases bool // that program releases the lock at once
		lapses   bool
		writes   bool
		want     error
	}{
		"holds":           {races: 1, want: terraform.ErrWrongID},
		"has released":    {races: 1, releases: true},
		"has lapsed":      {races: 1, lapses: true},
		"has written":     {races: 1, writes: true},
		"keeps acquiring": {races: 100, lapses: true, want: terraform.ErrBusy},
	} {
		for tool, body := range map[string]string{"Terraform": "", "OpenTofu": `{"ID":"late"}`} {
			t.Run(name+"/"+tool, func(t *testing.T) {
				store, ctx := &racingStore{state: fsm.New()}, t.Context()
				b := terraform.Backend{Store: store, Resource: resource, Request: fsm.Request{ID: "lock"}}
				if _, err := b.Lock(ctx, lockDocument("late"), 10_000); err != nil {
					t.Fatal(err)
				}
				store.clockMs = 60_000
				store.mustApply(t, &fsm.Tick{})
				races := c.races
				store.before = func() {
					if races--; races < 0 {
						return
					}
					lease := fmt.Sprintf("%032d", races)
					token := store.mustApply(t, &fsm.Acquire{Resource: resource, Holder: "other", LeaseID: lease, TTLMs: 10_000, Mode: fsm.ModeWrite}).Token
					if c.writes {
						store.mustApply(t, &fsm.Txn{Resource: resource, Tokens: []uint64{token}, Ops: []fsm.Op{&fsm.Put{Key: resource + "note"}}})
					}
					if c.lapses {
						store.clockMs += 60_000
						store.mustApply(t, &fsm.Tick{})
					}
					if c.releases {
						store.mustApply(t, &fsm.Release{Resource: resource, LeaseID: lease})
					}
				}
				if _, err := b.Unlock(ctx, []byte(body)); !errors.Is(err, c.want) {
					t.Errorf("force-unlock: %v, want %v", err, c.want)
				}
				if !c.releases && !c.lapses && store.state.Fence(resource).Lock == nil {
					t.Error("the other program has lost its lock")
				}
				store.before, b.Request.ID = nil, "write"
				if _, err := b.Write(ctx, "late", []byte(`{"serial":1}`)); err == nil && c.want == nil {
					t.Error("the late run has replaced the state")
				}
			})
		}
	}
}

// racingStore calls before, if it is set, ahead of each proposal.
type racingStore struct {
	state   *fsm.State
	index   uint64
	clockMs int64
	before  func()
}

func (s *racingStore) Read(context.Context) (*fsm.State, error) { return s.state, nil }

func (s *racingStore) Propose(_ context.Context, c *fsm.Command) (fsm.Decision, error) {
	if s.before != nil {
		s.before()
	}
	return s.apply(c), nil
}

func (s *racingStore) apply(c *fsm.Command) (d fsm.Decision) {
	s.index++
	c.Stamp = fsm.Stamp{Term: 1, ClockMs: s.clockMs}
	s.state, d = s.state.Apply(fsm.Position{Index: s.index, Term: 1}, c)
	return d
}

func (s *racingStore) mustApply(t *testing.T, op fsm.Op) fsm.Decision {
	t.Helper()
	d := s.apply(fsm.NewCommand(fsm.Request{ID: fmt.Sprint("other", s.index)}, op))
	if d.Outcome == fsm.OutcomeRefused {
		t.Fatalf("%s: %s", op.Kind(), d.Code)
	}
	return d
}
