package lifetime

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// heldRounds returns rounds whose checks end with what the test sends.
func heldRounds(t *testing.T) (*Rounds, chan<- error) {
	life, results := New(), make(chan error)
	t.Cleanup(func() { close(results); close(life.Done) })
	return StartRounds(life, nil, func() error { return <-results }, func(err error) error { return err }), results
}

// If this fails, a read relies on a check that began before it, and misses an acknowledged write.
func TestCallersShareTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, results := heldRounds(t)
		var answered atomic.Int32
		for range 10 {
			r.Start(time.Time{}, func(error) { answered.Add(1) })
			synctest.Wait()
		}
		for _, want := range []int32{1, 10} {
			results <- nil
			if synctest.Wait(); answered.Load() != want {
				t.Fatalf("%d callers have an answer, want %d", answered.Load(), want)
			}
		}
	})
}

// If this fails, a read on a long line takes the result of an earlier round, or rounds pile up without a limit.
func TestRoundsOverlapOnLongLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, results := heldRounds(t)
		r.pace = new(Pace)
		r.pace.Note(60 * time.Millisecond)
		var answered atomic.Int32
		for range 2 * MaxOverlap {
			r.Start(time.Time{}, func(error) { answered.Add(1) })
			time.Sleep(100 * time.Millisecond)
		}
		if len(r.overlapping) != MaxOverlap {
			t.Errorf("%d rounds are under way, want %d", len(r.overlapping), MaxOverlap)
		}
		for want := range int32(MaxOverlap) {
			results <- nil
			if synctest.Wait(); answered.Load() != want+1 {
				t.Fatalf("%d callers have an answer, want %d", answered.Load(), want+1)
			}
		}
		time.Sleep(time.Second)
	})
}

// If this fails, a busy processor is taken for a long line, or a line that has become long is never noticed.
func TestPaceFollowsTheLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pace
		p.Note(longLine / 10)
		for began := time.Now(); time.Since(began) < 3*paceMemory; time.Sleep(paceMemory / 50) {
			if p.Note(10 * longLine); p.Overlaps() && time.Since(began) < paceMemory {
				t.Fatalf("rounds overlap %s after a quick one", time.Since(began))
			}
		}
		if !p.Overlaps() {
			t.Error("rounds don't overlap although all are slow")
		}
	})
}

// If this fails, a call ends too early, too late or twice, or it stays in memory.
func TestEachCallEndsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := heldRounds(t)
		const calls = 300
		answers := make(chan struct{}, 2*calls)
		for i, ms := range rand.New(rand.NewPCG(1, 2)).Perm(calls) {
			deadline := time.Now().Add(time.Duration(ms+1) * time.Millisecond)
			when, why := deadline, context.DeadlineExceeded
			if i%3 == 0 {
				when, why = time.Now(), context.Canceled
			}
			call := r.Start(deadline, func(err error) {
				if !errors.Is(err, why) || time.Since(when) != 0 {
					t.Errorf("call %d: %v, %s late, want %v", i, err, time.Since(when), why)
				}
				answers <- struct{}{}
			})
			if synctest.Wait(); i%3 == 0 {
				call.Withdraw(why)
				call.Withdraw(why)
			}
		}
		<-time.After(time.Second)
		synctest.Wait()
		if kept := len(r.next) + len(r.calls.All()); len(answers) != calls || kept > 0 {
			t.Errorf("%d answers to %d calls, %d kept", len(answers), calls, kept)
		}
		r.calls.stop()
		if err := r.Join(t.Context()); !errors.Is(err, ErrStopping) {
			t.Errorf("a call to a stopped node: %v", err)
		}
	})
}
