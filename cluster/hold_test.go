package cluster

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/measure"
)

// If this fails, a write is applied twice, or callers wait at a node that can't serve them.
func TestHoldEnds(t *testing.T) {
	refused := &Error{Reason: NoLeader}
	for name, c := range map[string]struct {
		err                          error
		age, patience, timeout, want time.Duration
	}{
		"no leader comes":   {refused, 0, time.Hour, time.Hour, minHoldTime},
		"little patience":   {refused, 0, time.Second, time.Hour, time.Second},
		"the caller leaves": {refused, 0, time.Hour, time.Second, time.Second},
		"cut off":           {refused, minHoldTime, time.Hour, time.Hour, 0},
		"starting":          {refused, UnknownAge, time.Hour, time.Hour, 0},
		"unknown outcome":   {&Error{Reason: NoLeader, Unknown: true}, 0, time.Hour, time.Hour, 0},
		"overloaded":        {&Error{Reason: Overloaded}, 0, time.Hour, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			began := time.Now()
			err := heldAtAge(c.age).run(ctx, c.patience, func() error { return c.err })
			if took := time.Since(began); err != c.err || (took-c.want).Abs() > c.want/10 {
				t.Errorf("%s: %v after %s, want %v after %s", name, err, took, c.err, c.want)
			}
		})
	}
}

// If this fails, requests pile up without limit during an election.
func TestHeldRequestsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := heldAtAge(0), time.Now()
		request := func() { _ = h.run(t.Context(), time.Hour, func() error { return &Error{Reason: NoLeader} }) }
		var callers sync.WaitGroup
		for range maxHeld {
			callers.Go(request)
		}
		synctest.Wait()
		request()
		h.life.Stop()
		callers.Wait()
		if took := time.Since(began); took > 0 || len(h.places) > 0 {
			t.Errorf("one more request and a stop took %s, and left %d places taken", took, len(h.places))
		}
	})
}

func heldAtAge(age time.Duration) *heldRequests {
	return newHeldRequests(lifetime.New(), func() time.Duration { return age }, 0, measure.New(nil))
}
