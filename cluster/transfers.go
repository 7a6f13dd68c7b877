package cluster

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
)

// roundsToDrain is how many rounds of replication a member must complete after a failed transfer. Before
// each round, Raft takes a waiting request with a chance of one in two or better.
const roundsToDrain = 32

// transfers moves leadership to another voter. Nothing else may ask Raft for that.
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
type transfers struct {
	life      *lifetime
	members   *membership
	heartbeat time.Duration

	underWay chan struct{} // holds a value during a transfer

	// Guarded by mu.
	mu        sync.Mutex
	responded map[raft.ServerID]bool // since the transfer began; nil between transfers
	draining  map[memberInTerm]int   // rounds left
}

// memberInTerm names one of Raft's queues. Each term has new ones.
type memberInTerm struct {
	id   raft.ServerID
	term uint64
}

func newTransfers(life *lifetime, members *membership, heartbeat time.Duration) *transfers {
	return &transfers{life: life, members: members, heartbeat: heartbeat, underWay: make(chan struct{}, 1), draining: map[memberInTerm]int{}}
}

// toName does what Node.Transfer promises.
func (t *transfers) toName(ctx context.Context, name string) error {
	if !t.members.leads() {
		return t.members.noLeader()
	}
	if name == NameOf(t.members.self) {
		return nil // it already leads
	}
	if s, ok := t.members.named(name); ok && isReplica(s) {
		return &Error{Reason: Conflict, Err: fmt.Errorf("%s is a replica, and only a voter can lead", name)}
	}
	to := t.otherVoters()
	if name != "" {
		if to = slices.DeleteFunc(to, func(s raft.Server) bool { return NameOf(s.ID) != name }); len(to) == 0 {
			return &Error{Reason: NoSuchMember}
		}
	}
	return t.toOneOf(ctx, to)
}

// handOver does what Node.HandOver promises. It waits for a transfer that is under way, which may fail.
func (t *transfers) handOver() error {
	ctx, cancel := context.WithTimeout(t.life.ctx, 6*t.heartbeat)
	defer cancel()
	select {
	case t.underWay <- struct{}{}:
		<-t.underWay
	case <-ctx.Done():
	}
	if to := t.otherVoters(); t.members.leads() && len(to) > 0 {
		return t.toOneOf(ctx, to)
	}
	return nil
}

func (t *transfers) otherVoters() []raft.Server {
	return slices.DeleteFunc(t.members.voters(), func(s raft.Server) bool { return s.ID == t.members.self })
}

// toOneOf transfers leadership to the first of the voters that is fit for it.
func (t *transfers) toOneOf(ctx context.Context, voters []raft.Server) error {
	if len(voters) == 0 {
		return &Error{Reason: Conflict, Err: errors.New("there is no other voter that could lead")}
	}
	select {
	case t.underWay <- struct{}{}:
	default:
		return &Error{Reason: Conflict, Err: errors.New("another transfer of leadership is under way")}
	}
	to, err := t.awaitFit(ctx, voters)
	if err != nil {
		<-t.underWay
		return err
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
	return changeError(err)
}

// awaitFit returns the first of the voters that meets rules 2 and 3. Writes continue meanwhile.
func (t *transfers) awaitFit(ctx context.Context, voters []raft.Server) (raft.Server, error) {
	t.setResponded(map[raft.ServerID]bool{})
	defer t.setResponded(nil)
	look, limit := time.NewTicker(t.heartbeat/100), time.After(2*t.heartbeat)
	defer look.Stop()
	for t.members.leads() {
		if i := slices.IndexFunc(voters, t.fit); i >= 0 {
			return voters[i], nil
		}
		select {
		case <-look.C:
		case <-limit:
			return raft.Server{}, t.refusal(voters)
		case <-ctx.Done():
			return raft.Server{}, &Error{Reason: TimedOut, Err: ctx.Err()}
		}
	}
	return raft.Server{}, t.members.noLeader()
}

// ask asks Raft for the transfer, and waits for the result.
func (t *transfers) ask(to raft.Server) error {
	r := t.members.raft.Load()
	var err error
	if !t.life.untilDown(func() { err = r.LeadershipTransferToServer(to.ID, to.Address).Error() }) {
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

func (t *transfers) setResponded(responded map[raft.ServerID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.responded = responded
}

func (t *transfers) fit(s raft.Server) bool { return t.obstacle(s) == "" }

// obstacle says why s can't take over now. It is empty if s can.
func (t *transfers) obstacle(s raft.Server) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !t.responded[s.ID]:
		return NameOf(s.ID) + " does not respond or is far behind"
	case t.draining[memberInTerm{s.ID, t.members.raft.Load().CurrentTerm()}] > 0:
		return "a transfer to " + NameOf(s.ID) + " has just failed"
	}
	return ""
}

func (t *transfers) refusal(voters []raft.Server) error {
	var obstacles []string
	for _, s := range voters {
		obstacles = append(obstacles, cmp.Or(t.obstacle(s), NameOf(s.ID)+" responded too late"))
	}
	return &Error{Reason: Conflict, Err: fmt.Errorf("leadership was not transferred: %s", strings.Join(obstacles, ", "))}
}

// noteAccepted notes that a member has accepted q, which is no heartbeat. If q had all the entries that
// were due, it has ended a round.
func (t *transfers) noteAccepted(id raft.ServerID, q *raft.AppendEntriesRequest, endsRound bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.responded != nil && q.PrevLogEntry+uint64(len(q.Entries))+maxBehind >= t.members.raft.Load().LastIndex() {
		t.responded[id] = true
	}
	if queue := (memberInTerm{id, q.Term}); endsRound && t.draining[queue] > 0 {
		t.draining[queue]--
	}
}
