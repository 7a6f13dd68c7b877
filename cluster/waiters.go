package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/duties"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// waiters looks after the acquires that wait for a lock on this leader. It tells their callers the
// result, and tells the log whose callers have hung up. The state machine decides what follows from
// that, see fsm.Absence.
type waiters struct {
	members  *roster.Membership
	store    *machine.Store
	proposer *proposer
	elapsed  func() time.Duration

	absent *absentCallers
}

// await does what Node.Await promises.
func (w *waiters) await(ctx context.Context, wait fsm.Wait) (fsm.Decision, error) {
	lead := w.members.Lead.Load()
	if lead == nil {
		return fsm.Decision{}, &Error{Reason: Lost, Unknown: true, Err: raftfix.ErrNotLeading}
	}
	for {
		if err := w.awaitLeftOrAbsent(ctx, lead, wait); err != nil {
			return fsm.Decision{}, err
		}
		switch state := w.store.State(); {
		case state.IsAbsent(wait): // the report of an earlier connection came late
			if _, err := w.proposer.commit(ctx, roster.PresenceLimit, setPresence([]fsm.Wait{wait}, true)); err != nil {
				w.absent.add(wait, w.elapsed())
				return fsm.Decision{}, &Error{Reason: Lost, Unknown: true, Err: err}
			}
		case state.Waiter(wait.Resource, wait.RequestID) == nil:
			return state.WaitResult(wait), nil
		}
	}
}

// awaitLeftOrAbsent waits until the acquire has left its queue or is marked as absent.
func (w *waiters) awaitLeftOrAbsent(ctx context.Context, lead *roster.Leadership, wait fsm.Wait) error {
	changed, stop := w.store.Decided(wait)
	w.absent.remove(wait)
	select {
	case <-changed:
		stop()
		return nil
	case <-lead.Ended:
		stop()
		return &Error{Reason: Lost, Unknown: true, Err: raftfix.ErrNotLeading}
	case <-ctx.Done():
		if last := stop(); last {
			w.absent.add(wait, w.elapsed())
		}
		return &Error{Reason: TimedOut, Unknown: true, Err: ctx.Err()}
	}
}

// gaveUp notes that the caller of c no longer waits for Propose, and so will not call Await. If c is
// an acquire that may wait, it may still join a queue.
func (w *waiters) gaveUp(c *fsm.Command) {
	if op, ok := c.Op.(*fsm.Acquire); ok && op.WaitMs > 0 && w.members.Leads() && w.store.Head.Load().Level >= fsm.Level2 {
		w.absent.add(fsm.Wait{Resource: op.Resource, RequestID: c.Request.ID}, w.elapsed())
	}
}

func setPresence(waits []fsm.Wait, present bool) *fsm.Command {
	return &fsm.Command{Op: &fsm.SetPresence{Waits: waits, Present: present}}
}

// takeOver takes over the queues of an earlier leader, to which all their callers were connected. It
// marks them before this leader accepts a release that could grant one of them a lock.
func (w *waiters) takeOver(r raftfix.Handle, stamp fsm.Stamp) error {
	state := w.store.State()
	var waits []fsm.Wait
	for one := range state.Waiters() {
		waits = append(waits, fsm.Wait{Resource: one.Resource, RequestID: one.RequestID})
	}
	if state.Level() < fsm.Level2 {
		w.absent.reset(waits, w.elapsed())
		return nil
	}
	w.absent.reset(nil, 0)
	for some := range slices.Chunk(waits, fsm.MaxPresenceWaits) {
		if err := duties.CommitFirst(r, stamp, &fsm.SetPresence{Waits: some}); err != nil {
			return err
		}
	}
	return nil
}

// reportAbsent tells the log of the callers that hang up, for as long as this node leads.
func (w *waiters) reportAbsent(lead *roster.Leadership) {
	every := time.NewTicker(tickEvery)
	defer every.Stop()
	for {
		if now := w.elapsed(); w.store.Head.Load().Level >= fsm.Level2 {
			w.mark(now)
		} else {
			w.withdraw(now - fsm.AbsenceMs*time.Millisecond)
		}
		select {
		case <-lead.Ended:
			return
		case <-every.C:
		case <-w.absent.added:
		}
	}
}

// mark marks the acquires whose callers had hung up by a time.
func (w *waiters) mark(by time.Duration) {
	for some := range slices.Chunk(w.absent.goneBy(by), fsm.MaxPresenceWaits) {
		if w.proposer.tryCommit(setPresence(some, false)) {
			w.absent.forget(by, some...)
		}
	}
}

// withdraw is mark at level 1, which has no marks. It removes the acquires from their queues. One that
// has got its lock keeps it until the lease expires: only the log could know that nobody was told.
func (w *waiters) withdraw(by time.Duration) {
	for some := range slices.Chunk(w.absent.goneBy(by), 64) {
		var removing sync.WaitGroup
		for _, wait := range some {
			removing.Go(func() {
				command := fsm.NewCommand(fsm.Request{ID: wait.RequestID}, &fsm.Withdraw{Resource: wait.Resource})
				if w.store.State().Waiter(wait.Resource, wait.RequestID) == nil || w.proposer.tryCommit(command) {
					w.absent.forget(by, wait)
				}
			})
		}
		removing.Wait()
	}
}

// absentCallers are the callers that have hung up, until the log is told.
type absentCallers struct {
	added chan struct{} // holds a value after add

	mu    sync.Mutex
	since map[fsm.Wait]time.Duration // guarded by mu: monotonic time since when each is absent
}

func newAbsentCallers() *absentCallers {
	return &absentCallers{added: make(chan struct{}, 1), since: make(map[fsm.Wait]time.Duration)}
}

// reset replaces all callers by those of waits.
func (a *absentCallers) reset(waits []fsm.Wait, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.since = make(map[fsm.Wait]time.Duration, len(waits))
	for _, w := range waits {
		a.since[w] = now
	}
}

func (a *absentCallers) add(w fsm.Wait, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.since[w] = now
	select {
	case a.added <- struct{}{}:
	default:
	}
}

// remove notes that the caller is back.
func (a *absentCallers) remove(w fsm.Wait) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.since, w)
}

// goneBy returns the acquires whose callers had hung up by a time.
func (a *absentCallers) goneBy(by time.Duration) (gone []fsm.Wait) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for w, since := range a.since {
		if since <= by {
			gone = append(gone, w)
		}
	}
	return gone
}

// forget removes what goneBy returned, except for callers that have come back and hung up again.
func (a *absentCallers) forget(by time.Duration, waits ...fsm.Wait) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range waits {
		if a.since[w] <= by {
			delete(a.since, w)
		}
	}
}
