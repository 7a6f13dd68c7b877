package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
)

const (
	maxGroup      = 512     // proposals that Raft gets as one group, and entries of one AppendEntries
	maxGroupBytes = 4 << 20 // their bytes, so that a group cannot hold up heartbeats on the same connection

	// enqueueLimit is how long Raft may take to accept a proposal. Its main loop accepts within
	// microseconds unless the disk hangs.
	enqueueLimit = 2 * time.Second
)

// proposer commits commands: through its own queue if this node leads, and otherwise through
// the leader's, see forward.go.
type proposer struct {
	life       *lifetime
	members    *membership
	peers      *peers
	store      *store
	disk       *diskGuard
	succession *succession
	wall       func() time.Time
	log        hclog.Logger
	durations  prometheus.Histogram

	queue    *proposalQueue
	unproven atomic.Bool // a proposal has begun or failed since the last one succeeded

	awaitTurn atomic.Pointer[awaitTurn] // see Node.OrderTreeWrites
}

// decided is the callback of a write. The decision is nil if there is an error.
type decided = func(*fsm.Decision, error)

// start does what Node.StartPropose promises.
func (p *proposer) start(deadline time.Time, c *fsm.Command, done decided) Call {
	if p.members.leads() {
		return p.startCommit(deadline, c, done)
	}
	return p.startForward(deadline, c, done)
}

// startCommit is start on the leader. Any other node refuses.
func (p *proposer) startCommit(deadline time.Time, c *fsm.Command, done decided) Call {
	if err := p.checkCommit(c); err != nil {
		done(nil, err)
		return refused{}
	}
	return p.enqueue(deadline, c.Op.Kind(), fsm.Encode(c), done)
}

// enqueue proposes the log entry of a command that has passed checkCommit. It keeps entry.
func (p *proposer) enqueue(deadline time.Time, kind fsm.Kind, entry []byte, done decided) Call {
	waiting := &proposal{proposer: p, entry: entry, began: time.Now(), done: done}
	p.unproven.Store(true)
	if err := p.queue.add(waiting, kind); err != nil {
		done(nil, err)
		return refused{}
	}
	p.life.calls.add(&waiting.deadline, waiting, deadline)
	return waiting
}

func (p *proposer) checkCommit(c *fsm.Command) error {
	if err := fsm.Validate(c); err != nil {
		return err
	}
	if !p.members.leads() {
		return p.members.noLeader()
	}
	if err := CheckLevel(c.Op, p.store.head.Load().Level); err != nil {
		return err
	}
	return p.disk.checkGrowth(c.Op)
}

// propose is start for a caller that waits.
func (p *proposer) propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	if p.needsTurn(c) {
		return p.commitInTurn(ctx, patience, c)
	}
	return awaitDecision(ctx, func(done decided) Call { return p.start(time.Now().Add(patience), c, done) })
}

// commit is startCommit for a caller that waits.
func (p *proposer) commit(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	return awaitDecision(ctx, func(done decided) Call { return p.startCommit(time.Now().Add(patience), c, done) })
}

func awaitDecision(ctx context.Context, start func(decided) Call) (fsm.Decision, error) {
	d, err := awaitCall(ctx, start)
	if err != nil {
		return fsm.Decision{}, err
	}
	return *d, nil
}

// tryCommit commits a command that the node itself needs, and reports whether it did. It only
// logs a failure, because whoever needs the command tries again later.
func (p *proposer) tryCommit(patience time.Duration, c *fsm.Command) bool {
	_, err := p.commit(p.life.ctx, patience, c)
	if err != nil {
		p.log.Debug("not committed", "op", c.Op.Kind(), "error", err)
	}
	return err == nil
}

// run gives Raft all waiting proposals as one group, waits for their answers, and continues with
// the next group. Under load the groups grow by themselves, and more writes share one fsync.
func (p *proposer) run() {
	group := make([]*proposal, 0, maxGroup)
	futures := make([]raft.ApplyFuture, 0, maxGroup)
	var renewals renewalGroup
	for {
		group = group[:0]
		p.store.unasked.Store(true)
		select {
		case <-p.life.ctx.Done():
			p.queue.refuseAll()
			return
		case first := <-p.queue.waiting:
			group = append(group, first)
		case first := <-p.queue.renewals:
			renewals.add(first)
		}
		p.store.unasked.Store(false)
		renewals.fill(p.queue.renewals)
		group = p.queue.fillGroup(group, maxGroup-min(1, len(renewals.claimed)), maxGroupBytes-renewals.size())
		lead := p.members.lead.Load()
		renewed := p.applyRenewals(lead, &renewals)
		futures = futures[:0]
		began, writers := time.Now(), 0
		for _, waiting := range group {
			futures = append(futures, p.apply(lead, waiting))
		}
		if renewed != nil {
			renewals.finish(lead.awaitAnswer(renewed))
		}
		for i, waiting := range group {
			if futures[i] != nil {
				a := lead.awaitAnswer(futures[i])
				if writers == 0 { // before the first of them can come back
					writers = len(group) + len(p.queue.waiting)
				}
				waiting.finish(a)
			}
		}
		clear(group)
		clear(futures)
		p.queue.gatherer.await(p.queue.waiting, writers, time.Since(began))
	}
}

// apply gives one proposal to Raft. It returns nil if there is no answer to wait for.
func (p *proposer) apply(lead *leadership, waiting *proposal) raft.ApplyFuture {
	if !waiting.claim() {
		return nil
	}
	if lead == nil {
		waiting.finish(answer{err: p.members.noLeader()})
		return nil
	}
	fsm.Restamp(waiting.entry, lead.stamp(p.wall()))
	// A limit would cost a timer. Raft has space for a whole group, and the caller has its deadline.
	return p.members.raft.Load().Apply(waiting.entry, 0)
}

// proposal is a command on its way into the log.
type proposal struct {
	deadline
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
	if !p.proposer.life.calls.finish(&p.deadline) {
		return
	}
	observeSince(p.proposer.durations, p.began)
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

var errStopping = errors.New("node is stopping")

// awaitAnswer is answerOf, and notes a success as proof that this leader can commit.
func (l *leadership) awaitAnswer(f raft.ApplyFuture) answer {
	a := answerOf(f)
	if a.err == nil {
		l.noteCommit()
	}
	return a
}

// answerOf waits for Raft's answer. Three errors mean that the entry never entered the log, so
// the command is not applied. After any other error the entry may be committed, now or later.
func answerOf(f raft.ApplyFuture) answer {
	err := f.Error()
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return answer{err: &Error{Reason: NoLeader, RetryAfter: time.Second, Err: err}}
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return answer{err: &Error{Reason: Overloaded, RetryAfter: time.Second, Err: err}}
	default:
		return answer{err: &Error{Reason: Lost, Unknown: true, Err: err}}
	}
	if decision, ok := f.Response().(*fsm.Decision); ok {
		return answer{decision: decision}
	}
	return answer{err: &Error{Reason: Lost, Unknown: true, Err: errBroken}}
}
