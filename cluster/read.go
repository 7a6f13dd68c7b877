package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
)

// reader makes sure that this node has applied every write acknowledged so far, for linearizable
// reads and for readiness.
//
// The leader asks a majority whether it still leads. A follower asks the leader which entry it
// must have applied, and waits until it has.
type reader struct {
	life       *lifetime
	members    *membership
	peers      *peers
	store      *store
	entries    raft.LogStore
	proposer   *proposer
	succession *succession
	poll       *termPoll
	rtt        time.Duration

	terms   *rounds // of checkCurrent
	indexes *rounds // of followLeader
	commits *rounds // of commitTick, see ready.go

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
	r.terms = startRounds(r.life, r.checkCurrent, because(NoLeader))
	r.indexes = startRounds(r.life, r.followLeader, r.notCaughtUp)
	r.commits = startRounds(r.life, r.commitTick, because(NotReady))
	r.life.run(r.confirmRegularly)
}

// start does what Node.StartRead promises.
func (r *reader) start(deadline time.Time, done func(*fsm.State, error)) Call {
	shared := r.terms
	if !r.members.leads() {
		if _, ok := r.members.otherLeader(); !ok {
			done(nil, r.members.noLeader())
			return refused{}
		}
		shared = r.indexes
	}
	return shared.start(deadline, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(r.store.state(), nil)
	})
}

// read is start for a caller that waits.
func (r *reader) read(ctx context.Context) (*fsm.State, error) {
	return awaitCall(ctx, func(done func(*fsm.State, error)) Call { return r.start(time.Time{}, done) })
}

// followLeader catches up once, for all readers that wait on a follower.
func (r *reader) followLeader() error {
	ctx, cancel := context.WithTimeout(r.life.ctx, followLimit)
	defer cancel()
	return r.catchUp(ctx, methodReadIndex, r.checkLeads)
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
	if r.members.leads() {
		return check(ctx)
	}
	leader, ok := r.members.otherLeader()
	if !ok {
		return r.members.noLeader()
	}
	began := time.Now()
	index, err := r.askIndex(ctx, leader, method)
	if errors.Is(err, errReplaced) {
		return r.catchUpWithNext(ctx, method, check)
	}
	if err != nil {
		return &Error{Reason: NoLeader, Err: err}
	}
	if err := r.awaitApplied(ctx, index); err != nil {
		return err
	}
	r.fresh.note(began)
	return nil
}

func (r *reader) awaitApplied(ctx context.Context, index uint64) error {
	if r.store.head.Load().Index >= index {
		return nil
	}
	r.behind.Add(1)
	defer r.behind.Add(-1)
	ready, stop := r.store.applied(index)
	defer stop()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return &Error{Reason: NotReady, Err: ctx.Err()}
	case <-r.life.ctx.Done():
		return &Error{Reason: NotReady, Err: errStopping}
	}
}

// askIndex asks the leader which entry must have been applied here. The error is errReplaced if
// another node took over before there was an answer.
func (r *reader) askIndex(ctx context.Context, leader raft.Server, method byte) (uint64, error) {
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
func (r *reader) askUntilAnswered(ctx context.Context, leader raft.Server, method byte) (uint64, error) {
	for patience := askAgainAfter * r.rtt; ; patience *= 2 {
		question, cancel := context.WithTimeout(ctx, patience)
		index, err := r.peers.askNumber(question, leader, method)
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
		if err == nil || ctx.Err() != nil || !r.life.pause(r.rtt) {
			return err
		}
	}
}

// indexUnless answers askIndex, after a check that ended with err.
func (r *reader) indexUnless(err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return encodeNumber(r.store.head.Load().Index), nil
}

// checkLeads returns nil if a majority has confirmed, after the call, that this node leads. By then
// the node has applied every write that was committed before the call.
func (r *reader) checkLeads(ctx context.Context) error { return r.terms.join(ctx) }

// checkCurrent is checkTerm, and then waits until this node has applied everything that was committed
// before. Acknowledged writes are not enough: a follower can apply an entry sooner than the leader, and
// may already have shown it to a reader.
func (r *reader) checkCurrent() error {
	if !r.members.leads() {
		return errNotLeading
	}
	began := time.Now()
	committed := r.members.raft.Load().CommitIndex()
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
	for index := committed; index > r.store.head.Load().Index; index-- {
		var entry raft.Log
		switch err := r.entries.GetLog(index, &entry); {
		case errors.Is(err, raft.ErrLogNotFound):
			return nil // it is in a snapshot, so it was applied
		case err != nil:
			return err
		case entry.Type == raft.LogCommand:
			return r.awaitApplied(r.life.ctx, index)
		}
	}
	return nil
}

var (
	errNotLeading = errors.New("this node does not lead")
	errNoQuorum   = errors.New("no quorum confirmed the term")
)

// checkTerm asks the voters for their current terms. It returns nil once a majority, including this
// node, has answered with the term in which this node leads.
//
// A voter raises its term before it grants a vote. So any later leader was elected after this
// check began, and has acknowledged nothing before it that the state here could lack. Raft's
// VerifyLeader does not prove that, because it also counts answers to earlier heartbeats
// (hashicorp/raft #108).
func (r *reader) checkTerm() error {
	lead := r.members.lead.Load()
	if lead == nil {
		return errNotLeading
	}
	confirmed := r.poll.confirms(r.members.servers(), lead.term)
	if !confirmed {
		return errNoQuorum
	}
	if own := r.members.raft.Load(); r.members.lead.Load() != lead || own.State() != raft.Leader || own.CurrentTerm() != lead.term {
		return errNotLeading
	}
	return nil
}

// expelled does what peerService.Expelled promises.
func (r *reader) expelled(id raft.ServerID) bool {
	return r.members.leads() && !r.members.expects(id) && r.checkTerm() == nil
}
