package turns_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client/internal/turns"
)

// If this fails, a program has more calls under way than a node accepts, or fewer than it may.
func TestCallsFollowTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, limit := turns.NewCalls(1000), func() int { return 300 }
		fill := func() (begun int) {
			for calls.Begin(t.Context(), time.Now().Add(time.Second), limit) == nil {
				begun++
			}
			return begun
		}
		if got := fill(); got != 256 {
			t.Errorf("%d calls began, want 256", got)
		}
		time.AfterFunc(time.Millisecond, calls.End) // the call that gets this turn has waited, and asks
		if got := 255 + fill(); got != 300 {
			t.Errorf("%d calls are under way after the question, want 300", got)
		}
		calls.NoteBusy()
		for range 300 {
			calls.End()
		}
		if got := fill(); got != 256 {
			t.Errorf("%d calls began at a busy node, want 256", got)
		}
	})
}

// If this fails, registrations bury a store that recovers, or come back slowly to one that is well.
func TestResponsesAddTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		puts, outcomes := turns.NewPuts(), make(chan turns.Outcome)
		defer close(outcomes)
		var running atomic.Int64
		for range 10 {
			go puts.Do(t.Context(), time.Second, func(time.Duration) turns.Outcome {
				running.Add(1)
				defer running.Add(-1)
				return <-outcomes
			})
		}
		var got []int64
		for _, outcome := range []turns.Outcome{turns.Stored, turns.Refused, turns.Failed, turns.TimedOut, turns.Failed} {
			outcomes <- outcome
			synctest.Wait()
			got = append(got, running.Load())
		}
		if want := []int64{3, 4, 3, 2, 2}; !slices.Equal(got, want) {
			t.Errorf("puts under way: got %v, want %v", got, want)
		}
	})
}

// If this fails, no put ever succeeds on a slow line.
func TestTimeoutsStretchTheNextPut(t *testing.T) {
	puts := turns.NewPuts()
	var got []time.Duration
	for range 4 {
		_ = puts.Do(t.Context(), time.Second, func(patience time.Duration) turns.Outcome {
			got = append(got, patience)
			return turns.TimedOut
		})
	}
	if want := []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, time.Second}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
