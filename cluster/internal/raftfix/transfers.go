package raftfix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
)

// roundsToDrain is how many rounds of replication a member must complete after a failed transfer. Before
// each round, Raft takes a waiting request with a chance of one in two or better.
const roundsToDrain = 32

// ErrNotLeading refuses what only the leader may do.
var ErrNotLeading = errors.New("this node does not lead")

// Afterwards says what a leader does after a transfer, even one that fails.
type Afterwards int

const (
	// Stays is for a leader that goes on running.
	Stays Afterwards = iota
	// Stops is for a leader that shuts down soon, and so can't block writes for long.
	Stops
)

// Transfers moves leadership to another voter. Nothing else may ask Raft for that.
//
// Raft refuses all entries during a transfer. It puts a request into a queue with one place, which the
// replication to that member empties between two rounds. A request stays there if the transfer times out.
// The next transfer then blocks, and if the leader steps down meanwhile, it blocks for ever
// (hashicorp/raft#696). Hence these rules:
//
//  1. There is one transfer at a time.
//  2. The member must have responded to replication since the transfer was asked for, and be nearly up
//     to date.
//  3. After a failed transfer, the member must first complete roundsToDrain rounds.
//  4. If slow writes would give the transfer more time, the member must first store a new entry. That shows
//     whether the disks are still slow, or hang, while other writes continue. A leader that stops skips this.
type Transfers struct {
	life      *lifetime.Lifetime
	node      *Raft
	leads     func() bool // this node leads and may propose
	heartbeat time.Duration

	underWay chan struct{} // holds a value during a transfer

	// Guarded by mu.
	mu        sync.Mutex
	responded map[raft.ServerID]uint64 // the last index that each has accepted since the transfer began; nil between transfers
	newEntry  uint64                   // the index that rule 4 asks for
	draining  map[memberInTerm]int     // rounds left
}

// memberInTerm names one of Raft's queues. Each term has new ones.
type memberInTerm struct {
	id   raft.ServerID
	term uint64
}

// NewTransfers returns the transfers of node. There must be only one.
func NewTransfers(node *Raft, leads func() bool) *Transfers {
	return &Transfers{
		life: node.cfg.Life, node: node, leads: leads, heartbeat: node.cfg.Heartbeat,
		underWay: make(chan struct{}, 1), draining: map[memberInTerm]int{},
	}
}

// AwaitIdle waits until no transfer is under way, or ctx ends.
func (t *Transfers) AwaitIdle(ctx context.Context) {
	select {
	case t.underWay <- struct{}{}:
		<-t.underWay
	case <-ctx.Done():
	}
}

// ToOneOf transfers leadership to the first of the voters that is fit for it. Unless Raft was asked, nothing
// has happened. The error is then ErrNotLeading, that of ctx, or says why the transfer was refused.
func (t *Transfers) ToOneOf(ctx context.Context, voters []raft.Server, then Afterwards) (asked bool, err error) {
	if len(voters) == 0 {
		return false, errors.New("there is no other voter that could lead")
	}
	select {
	case t.underWay <- struct{}{}:
	default:
		return false, errors.New("another transfer of leadership is under way")
	}
	to, err := t.awaitFit(ctx, voters, then)
	if err != nil {
		<-t.underWay
		return false, err
	}
	ended := make(chan error, 1)
	go func() { // counts as under way even if the caller gives up
		err := t.ask(to)
		<-t.underWay
		ended <- err
	}()
	select {
	case err = <-ended:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return true, err
}

// Patience returns how long a transfer waits for one of the voters to be fit.
func (t *Transfers) Patience(voters []raft.Server) time.Duration {
	patience := 2 * t.heartbeat
	for _, s := range voters {
		patience = max(patience, t.node.timers.transferTime(s.ID))
	}
	return patience
}

// awaitFit returns the first of the voters that meets rules 2 to 4. Writes continue meanwhile.
func (t *Transfers) awaitFit(ctx context.Context, voters []raft.Server, then Afterwards) (raft.Server, error) {
	var newEntry uint64
	if then == Stays {
		newEntry = t.node.raft.Load().LastIndex() + 1
	}
	t.expect(map[raft.ServerID]uint64{}, newEntry)
	defer t.expect(nil, 0)
	t.node.pipelines.endRests()
	patience := t.Patience(voters)
	addEntry := sync.OnceFunc(func() { t.life.Run(func() { t.node.raft.Load().Barrier(patience) }) })
	look, limit := time.NewTicker(t.heartbeat/100), time.After(patience)
	defer look.Stop()
	for t.leads() {
		if i := slices.IndexFunc(voters, t.fit); i >= 0 {
			t.connect(ctx, voters[i], 2*patience)
			return voters[i], ctx.Err()
		}
		if then == Stays && slices.ContainsFunc(voters, t.seemsSlow) {
			addEntry()
		}
		select {
		case <-look.C:
		case <-limit:
			return raft.Server{}, t.refusal(voters)
		case <-ctx.Done():
			return raft.Server{}, ctx.Err()
		}
	}
	return raft.Server{}, ErrNotLeading
}

// connect opens the stream for the last call of a transfer, while writes still continue. Entries take the pipeline, so
// there is none.
func (t *Transfers) connect(ctx context.Context, to raft.Server, patience time.Duration) {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_ = lifetime.WaitFor(limited, func() error { return t.node.ping(to) }) // after a failure, that call connects by itself
}

// ask asks Raft for the transfer, and waits for the result.
func (t *Transfers) ask(to raft.Server) error {
	r := t.node.raft.Load()
	t.node.timers.transfer.Store(int64(t.node.timers.transferTime(to.ID)))
	t.node.timers.apply(r)
	t.node.transferring.Store(true)
	defer t.node.transferring.Store(false)
	var err error
	if !t.life.UntilDown(func() { err = r.LeadershipTransferToServer(to.ID, to.Address).Error() }) {
		return raft.ErrRaftShutdown
	}
	if err != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		term := r.CurrentTerm()
		maps.DeleteFunc(t.draining, func(m memberInTerm, _ int) bool { return m.term < term })
		t.draining[memberInTerm{to.ID, term}] = roundsToDrain
	}
	return err
}

// Transferring reports whether Raft refuses entries because of a transfer. Its own refusal can come too late for a
// forwarded write, because it first stores its vote for the successor.
func (g *Raft) Transferring() bool { return g.transferring.Load() }

func (t *Transfers) expect(responded map[raft.ServerID]uint64, newEntry uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.responded, t.newEntry = responded, newEntry
}

// seemsSlow reports whether a transfer to s would get more than the usual time.
func (t *Transfers) seemsSlow(s raft.Server) bool {
	return t.node.timers.transferTime(s.ID) > t.heartbeat
}

func (t *Transfers) fit(s raft.Server) bool { return t.obstacle(s) == "" }

// obstacle says why s can't take over now. It is empty if s can.
func (t *Transfers) obstacle(s raft.Server) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.responded[s.ID] == 0:
		return NameOf(s.ID) + " does not respond or is far behind"
	case t.draining[memberInTerm{s.ID, t.node.raft.Load().CurrentTerm()}] > 0:
		return "a transfer to " + NameOf(s.ID) + " has just failed"
	case t.responded[s.ID] < t.newEntry && t.seemsSlow(s):
		return NameOf(s.ID) + " has not stored a new entry in time"
	}
	return ""
}

func (t *Transfers) refusal(voters []raft.Server) error {
	var obstacles []string
	for _, s := range voters {
		obstacles = append(obstacles, cmp.Or(t.obstacle(s), NameOf(s.ID)+" responded too late"))
	}
	return fmt.Errorf("leadership was not transferred: %s", strings.Join(obstacles, ", "))
}

// needCalls reports whether rules 2 or 3 wait for a member's responses, or soon may.
func (t *Transfers) needCalls(id raft.ServerID, term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.underWay) > 0 || t.draining[memberInTerm{id, term}] > 0
}

// noteAccepted notes that a member has accepted q, which is no heartbeat. If q had all the entries that
// were due, it has ended a round.
func (t *Transfers) noteAccepted(id raft.ServerID, q *raft.AppendEntriesRequest, endsRound bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.responded != nil && lastIndex(q)+MaxBehind >= t.node.raft.Load().CommitIndex() {
		t.responded[id] = lastIndex(q)
	}
	if queue := (memberInTerm{id, q.Term}); endsRound && t.draining[queue] > 0 {
		t.draining[queue]--
	}
}
