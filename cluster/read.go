package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
)

// reader makes sure that this node has applied every write acknowledged so far, for linearizable
// reads and for readiness.
//
// The leader asks a majority whether it still leads. A follower asks the leader which entry it
// must have applied, and waits until it has.
type reader struct {
	life       *lifetime.Lifetime
	members    *roster.Membership
	peers      *roster.Peers
	store      *machine.Store
	entries    raftfix.LogStore
	proposer   *proposer
	succession *succession
	poll       *roster.TermPoll
	rtt        time.Duration
	forked     func(index uint64) error // ends the node for good

	terms   *lifetime.Rounds // of checkCurrent
	indexes *lifetime.Rounds // of followLeader
	commits *lifetime.Rounds // of commitTick, see ready.go

	behind atomic.Int32 // how many checks wait for this node to apply an entry
	fresh  freshness
}

// followLimit is how long a round of a follower may take. By then the transport gives up a
// connection that answers nothing, so the next round gets a new one.
const followLimit = 11 * time.Second

func (r *reader) startRounds() {
	because := func(reason Reason) func(error) error {
		return func(err error) error { return &Error{Reason: reason, Err: err} }
	}
	r.terms = lifetime.StartRounds(r.life, r.proposer.pace, r.checkCurrent, because(NoLeader))
	r.indexes = lifetime.StartRounds(r.life, new(lifetime.Pace), r.followLeader, r.notCaughtUp)
	r.commits = lifetime.StartRounds(r.life, nil, r.commitTick, because(NotReady))
	r.life.Run(r.confirmRegularly)
}

// start does what Node.StartRead promises.
func (r *reader) start(deadline time.Time, done func(*fsm.State, error)) lifetime.Call {
	shared := r.terms
	if !r.members.Leads() {
		if _, ok := r.members.OtherLeader(); !ok {
			done(nil, noLeader(r.members))
			return lifetime.Refused{}
		}
		shared = r.indexes
	}
	return shared.Start(deadline, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(r.store.State(), nil)
	})
}

// read is start for a caller that waits.
func (r *reader) read(ctx context.Context) (*fsm.State, error) {
	return lifetime.AwaitCall(ctx, func(done func(*fsm.State, error)) lifetime.Call { return r.start(time.Time{}, done) })
}

// followLeader catches up once, for all readers that wait on a follower.
func (r *reader) followLeader() error {
	ctx, cancel := context.WithTimeout(r.life.Ctx, followLimit)
	defer cancel()
	return r.catchUp(ctx, roster.MethodReadIndex, r.checkLeads)
}

// notCaughtUp returns the error of a read on a follower.
func (r *reader) notCaughtUp(err error) error {
	if _, ok := errors.AsType[*Error](err); ok {
		return err
	}
	if r.behind.Load() > 0 {
		return &Error{Reason: NotReady, Err: err}
	}
	return &Error{Reason: NoLeader, Err: err}
}

// catchUp returns once this node has applied every write acknowledged before the call. On the
// leader, check proves that. A follower asks the leader by method, which runs the same check there.
func (r *reader) catchUp(ctx context.Context, method byte, check func(context.Context) error) error {
	if r.members.Leads() {
		return check(ctx)
	}
	leader, ok := r.members.OtherLeader()
	if !ok {
		return noLeader(r.members)
	}
	began, own := time.Now(), r.store.Head.Load()
	index, err := r.askIndex(ctx, leader, method)
	if errors.Is(err, errReplaced) {
		return r.catchUpWithNext(ctx, method, check)
	}
	if err != nil {
		return &Error{Reason: NoLeader, Err: err}
	}
	if index < own.Index { // the leader lacks a committed entry
		return &Error{Reason: NotReady, Err: r.forked(index + 1)}
	}
	if err := r.awaitApplied(ctx, index); err != nil {
		return err
	}
	r.fresh.note(began)
	return nil
}

func (r *reader) awaitApplied(ctx context.Context, index uint64) error {
	if r.store.Head.Load().Index >= index {
		return nil
	}
	r.behind.Add(1)
	defer r.behind.Add(-1)
	ready, stop := r.store.Applied(index)
	defer stop()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return &Error{Reason: NotReady, Err: ctx.Err()}
	case <-r.life.Ctx.Done():
		return &Error{Reason: NotReady, Err: lifetime.ErrStopping}
	}
}

// askIndex asks the leader which entry must have been applied here. The error is errReplaced if
// another node took over before there was an answer.
func (r *reader) askIndex(ctx context.Context, leader raftfix.Server, method byte) (uint64, error) {
	ctx, cancel := r.succession.whileLeads(ctx, NameOf(leader.ID))
	defer cancel()
	index, err := r.askUntilAnswered(ctx, leader, method)
	if _, lost := errors.AsType[*transport.LostError](err); lost && ctx.Err() == nil {
		index, err = r.askUntilAnswered(ctx, leader, method) // on a new connection
	}
	if err != nil && context.Cause(ctx) == errReplaced {
		return 0, errReplaced
	}
	return index, err
}

// askAgainAfter is how long the first question to the leader may take, in units of the RTT.
const askAgainAfter = 50

// askUntilAnswered repeats a question that gets no answer, because only sending reveals that a
// connection is dead. Each question may take twice as long, so that a slow leader can still answer.
func (r *reader) askUntilAnswered(ctx context.Context, leader raftfix.Server, method byte) (uint64, error) {
	for patience := askAgainAfter * r.rtt; ; patience *= 2 {
		question, cancel := context.WithTimeout(ctx, patience)
		index, err := r.peers.AskNumber(question, leader, method)
		late := question.Err() != nil
		cancel()
		if err == nil || !late || ctx.Err() != nil {
			return index, err
		}
	}
}

// catchUpWithNext is catchUp after an election. The new leader refuses reads until it has applied
// all earlier entries, so this asks until it answers.
func (r *reader) catchUpWithNext(ctx context.Context, method byte, check func(context.Context) error) error {
	for {
		err := r.catchUp(ctx, method, check)
		if err == nil || ctx.Err() != nil || !r.life.Pause(r.rtt) {
			return err
		}
	}
}

// indexUnless answers askIndex, after a check that ended with err.
func (r *reader) indexUnless(err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return roster.EncodeNumber(r.store.Head.Load().Index), nil
}

// checkLeads returns nil if a majority has confirmed, after the call, that this node leads. By then
// the node has applied every write that was committed before the call.
func (r *reader) checkLeads(ctx context.Context) error { return r.terms.Join(ctx) }

// checkCurrent is checkTerm, and then waits until this node has applied everything that was committed
// before. Acknowledged writes are not enough: a follower can apply an entry sooner than the leader, and
// may already have shown it to a reader.
func (r *reader) checkCurrent() error {
	if !r.members.Leads() {
		return raftfix.ErrNotLeading
	}
	began := time.Now()
	committed := r.members.Running().CommitIndex()
	if err := r.checkTerm(); err != nil {
		return err
	}
	if err := r.awaitCommands(committed); err != nil {
		return err
	}
	r.fresh.note(began)
	return nil
}

// awaitCommands waits until this node has applied the log up to a committed index. Raft's own entries
// never reach the state machine, so it looks for the last command.
func (r *reader) awaitCommands(committed uint64) error {
	for index := committed; index > r.store.Head.Load().Index; index-- {
		var entry raftfix.Log
		switch err := r.entries.GetLog(index, &entry); {
		case errors.Is(err, raftfix.ErrLogNotFound):
			return nil // it is in a snapshot, so it was applied
		case err != nil:
			return err
		case entry.Type == raftfix.LogCommand:
			return r.awaitApplied(r.life.Ctx, index)
		}
	}
	return nil
}

// checkTerm asks the voters for their current terms. It returns nil once a majority, including this
// node, has answered with the term in which this node leads.
//
// A voter raises its term before it grants a vote. So any later leader was elected after this
// check began, and has acknowledged nothing before it that the state here could lack. Raft's
// VerifyLeader does not prove that, because it also counts answers to earlier heartbeats
// (hashicorp/raft #108).
func (r *reader) checkTerm() error {
	lead := r.members.Lead.Load()
	if lead == nil {
		return raftfix.ErrNotLeading
	}
	confirmed := r.poll.Confirms(r.members.Servers(), lead.Term, lead.Ended)
	if !confirmed {
		return roster.ErrNoQuorum
	}
	if own := r.members.Running(); r.members.Lead.Load() != lead || own.State() != raftfix.Leader || own.CurrentTerm() != lead.Term {
		return raftfix.ErrNotLeading
	}
	return nil
}

// expelled does what peerService.Expelled promises.
func (r *reader) expelled(id raftfix.ServerID) bool {
	return r.members.Leads() && !r.members.Expects(id) && r.checkTerm() == nil
}
