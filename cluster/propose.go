package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster/internal/discovery"
	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/measure"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// proposer commits commands: through its own queue if this node leads, and otherwise through
// the leader's, see forward.go.
type proposer struct {
	life       *lifetime.Lifetime
	members    *roster.Membership
	peers      *roster.Peers
	store      *machine.Store
	disk       *diskGuard
	rivals     *discovery.Rivals
	succession *succession
	pace       *lifetime.Pace   // of the way to a majority
	wall       func() time.Time // see Node.stampTime
	log        hclog.Logger
	durations  prometheus.Histogram

	queue    *proposalQueue
	unproven atomic.Bool // a proposal has begun or failed since the last one succeeded

	awaitTurn atomic.Pointer[awaitTurn] // see Node.OrderTreeWrites
}

// decided is the callback of a write. The decision is nil if there is an error.
type decided = func(*fsm.Decision, error)

// start does what Node.StartPropose promises.
func (p *proposer) start(deadline time.Time, c *fsm.Command, done decided) lifetime.Call {
	if p.members.Leads() {
		return p.startCommit(deadline, c, done)
	}
	return p.startForward(deadline, c, done)
}

// startCommit is start on the leader. Any other node refuses.
func (p *proposer) startCommit(deadline time.Time, c *fsm.Command, done decided) lifetime.Call {
	if err := p.checkCommit(c); err != nil {
		done(nil, err)
		return lifetime.Refused{}
	}
	return p.enqueue(deadline, c.Op, fsm.Encode(c), done)
}

// enqueue proposes the log entry of a command that has passed checkCommit. It keeps entry.
func (p *proposer) enqueue(deadline time.Time, op fsm.Op, entry []byte, done decided) lifetime.Call {
	waiting := &proposal{proposer: p, entry: entry, began: time.Now(), done: done}
	p.unproven.Store(true)
	if err := p.queue.add(waiting, op); err != nil {
		done(nil, err)
		return lifetime.Refused{}
	}
	p.life.Calls.Add(&waiting.Deadline, waiting, deadline)
	return waiting
}

func (p *proposer) checkCommit(c *fsm.Command) error {
	if err := fsm.Validate(c); err != nil {
		return err
	}
	if !p.members.Leads() {
		return noLeader(p.members)
	}
	if err := checkStanding(p.rivals); err != nil {
		return err
	}
	if err := CheckLevel(c.Op, p.store.Head.Load().Level); err != nil {
		return err
	}
	if err := p.disk.checkDurable(c.Op); err != nil {
		return err
	}
	return p.disk.checkGrowth(c.Op, p.store.State)
}

// propose is start for a caller that waits.
func (p *proposer) propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	if p.needsTurn(c) {
		return p.commitInTurn(ctx, patience, c)
	}
	return awaitDecision(ctx, func(done decided) lifetime.Call { return p.start(time.Now().Add(patience), c, done) })
}

// commit is startCommit for a caller that waits.
func (p *proposer) commit(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	return awaitDecision(ctx, func(done decided) lifetime.Call { return p.startCommit(time.Now().Add(patience), c, done) })
}

func awaitDecision(ctx context.Context, start func(decided) lifetime.Call) (fsm.Decision, error) {
	d, err := lifetime.AwaitCall(ctx, start)
	if err != nil {
		return fsm.Decision{}, err
	}
	return *d, nil
}

// TryCommit commits a command that the node itself needs, and reports whether it did. It only
// logs a failure, because whoever needs the command tries again later.
func (p *proposer) tryCommit(c *fsm.Command) bool {
	_, err := p.commit(p.life.Ctx, maxPatience, c) // with less, it might never get its turn on a slow disk
	if err != nil {
		p.log.Debug("not committed", "op", c.Op.Kind(), "error", err)
	}
	return err == nil
}

// apply gives one proposal to Raft. It returns nil if there is no answer to wait for.
func (p *proposer) apply(lead *roster.Leadership, waiting *proposal) raftfix.ApplyFuture {
	if !waiting.claim() {
		return nil
	}
	if lead == nil {
		waiting.finish(answer{err: noLeader(p.members)})
		return nil
	}
	fsm.Restamp(waiting.entry, lead.Stamp(p.wall()))
	// A limit would cost a timer. The watchdog ends a Raft that hangs, and the caller has its deadline.
	return p.members.Running().Apply(waiting.entry, 0)
}

// proposal is a command on its way into the log.
type proposal struct {
	lifetime.Deadline
	proposer *proposer
	entry    []byte
	began    time.Time
	claimed  atomic.Bool
	done     decided
}

// Withdraw implements Call. A proposal that Raft has not got yet is not applied.
func (p *proposal) Withdraw(reason error) {
	p.finish(answer{err: &Error{Reason: TimedOut, Unknown: !p.claim(), Err: reason}})
}

// finish answers the caller, unless it has an answer already.
func (p *proposal) finish(a answer) {
	if !p.proposer.life.Calls.Finish(&p.Deadline) {
		return
	}
	measure.ObserveSince(p.proposer.durations, p.began)
	p.proposer.unproven.Store(a.err != nil)
	p.done(a.decision, a.err)
}

// claim decides between the proposer and a caller that gives up. It is true for the first of
// them, who alone decides what becomes of the proposal.
func (p *proposal) claim() bool { return p.claimed.CompareAndSwap(false, true) }

type answer struct {
	decision *fsm.Decision
	err      error
}

// awaitAnswer is answerOf, and notes a success as proof that this leader can commit.
func awaitAnswer(l *roster.Leadership, f raftfix.ApplyFuture) answer {
	a := answerOf(f)
	if a.err == nil {
		l.NoteCommit()
	}
	return a
}

// answerOf waits for Raft's answer.
func answerOf(f raftfix.ApplyFuture) answer {
	if err := f.Error(); err != nil {
		switch certain, busy := raftfix.NeverLogged(err); {
		case busy:
			return answer{err: &Error{Reason: Overloaded, RetryAfter: time.Second, Err: err}}
		case certain:
			return answer{err: &Error{Reason: NoLeader, RetryAfter: time.Second, Err: err}}
		}
		return answer{err: &Error{Reason: Lost, Unknown: true, Err: err}}
	}
	if decision, ok := f.Response().(*fsm.Decision); ok {
		return answer{decision: decision}
	}
	return answer{err: &Error{Reason: Lost, Unknown: true, Err: machine.ErrBroken}}
}
