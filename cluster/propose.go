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
	maxGroup      = 128     // proposals that Raft gets as one group, and entries of one AppendEntries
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
	absent     *absentCallers
	succession *succession
	wall       func() time.Time
	log        hclog.Logger
	durations  prometheus.Histogram

	queue *proposalQueue
}

// propose does what Node.Propose promises.
func (p *proposer) propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	if p.members.leads() {
		return p.commit(ctx, patience, c)
	}
	if err := fsm.Validate(c); err != nil {
		return fsm.Decision{}, err
	}
	if err := p.members.checkBuilds(c.Op, p.store.head.Load()); err != nil {
		return fsm.Decision{}, err
	}
	return p.forward(ctx, patience, c)
}

// commit is propose on the leader. Any other node refuses.
func (p *proposer) commit(ctx context.Context, patience time.Duration, c *fsm.Command) (d fsm.Decision, err error) {
	defer func() {
		if d.Code == fsm.Granted { // the caller knows of its lock now
			p.absent.remove(fsm.Wait{Resource: d.Resource, RequestID: d.RequestID})
		}
	}()
	if err := fsm.Validate(c); err != nil {
		return fsm.Decision{}, err
	}
	if !p.members.leads() {
		return fsm.Decision{}, p.members.noLeader()
	}
	if err := p.members.checkBuilds(c.Op, p.store.head.Load()); err != nil {
		return fsm.Decision{}, err
	}
	if err := p.disk.checkGrowth(c.Op); err != nil {
		return fsm.Decision{}, err
	}
	waiting := &proposal{entry: fsm.Encode(c), answer: make(chan answer, 1)}
	if err := p.queue.add(waiting, keepsLock(c.Op)); err != nil {
		return fsm.Decision{}, err
	}
	defer observeSince(p.durations, time.Now())
	return p.await(ctx, patience, waiting)
}

// await waits for the answer to a proposal in the queue. A caller that gives up before the
// proposal was given to Raft knows that it is not applied.
func (p *proposer) await(ctx context.Context, patience time.Duration, waiting *proposal) (fsm.Decision, error) {
	limit := time.NewTimer(patience) // a context with a deadline costs several times as much
	defer limit.Stop()
	var reason error
	select {
	case a := <-waiting.answer:
		return a.result()
	case <-limit.C:
		reason = context.DeadlineExceeded
	case <-ctx.Done():
		reason = ctx.Err()
	case <-p.life.done:
		reason = errStopping
	case <-p.life.down:
		reason = errStopping
	}
	if waiting.claim() {
		return fsm.Decision{}, &Error{Reason: TimedOut, Err: reason}
	}
	select {
	case a := <-waiting.answer:
		return a.result()
	default:
		return fsm.Decision{}, &Error{Reason: TimedOut, Unknown: true, Err: reason}
	}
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
	for {
		select {
		case <-p.life.ctx.Done():
			p.queue.refuseAll()
			return
		case first := <-p.queue.waiting:
			group = p.queue.nextGroup(group[:0], first)
		}
		lead := p.members.lead.Load()
		futures = futures[:0]
		for _, waiting := range group {
			futures = append(futures, p.apply(lead, waiting))
		}
		for i, waiting := range group {
			if futures[i] == nil {
				continue
			}
			a := answerOf(futures[i])
			if a.err == nil {
				lead.noteCommit()
			}
			waiting.answer <- a
		}
		clear(group)
		clear(futures)
	}
}

// apply gives one proposal to Raft. It returns nil if there is no answer to wait for.
func (p *proposer) apply(lead *leadership, waiting *proposal) raft.ApplyFuture {
	if !waiting.claim() {
		return nil
	}
	if lead == nil {
		waiting.answer <- answer{err: p.members.noLeader()}
		return nil
	}
	fsm.Restamp(waiting.entry, lead.stamp(p.wall()))
	return p.members.raft.Load().Apply(waiting.entry, enqueueLimit)
}

// proposal is a command on its way into the log.
type proposal struct {
	entry   []byte
	claimed atomic.Bool
	answer  chan answer // holds one
}

// claim decides between the proposer and a caller that gives up. It is true for the first of
// them, who alone decides what becomes of the proposal.
func (p *proposal) claim() bool { return p.claimed.CompareAndSwap(false, true) }

type answer struct {
	decision *fsm.Decision
	err      error
}

func (a answer) result() (fsm.Decision, error) {
	if a.err != nil {
		return fsm.Decision{}, a.err
	}
	return *a.decision, nil
}

var errStopping = errors.New("node is stopping")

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

// keepsLock reports whether op is for the holder of a lock. Such commands have priority, as their
// requests have in the HTTP API: a holder that cannot renew loses its lock, and a lock that is
// not released keeps others waiting.
func keepsLock(op fsm.Op) bool {
	switch op.(type) {
	case *fsm.Renew, *fsm.Release:
		return true
	}
	return false
}
