package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
)

// errReplaced is the cause with which a context of whileLeads ends.
var errReplaced = errors.New("another node leads now")

// lastWords is how long a call to a replaced leader may go on, in units of the RTT. If the leader
// stepped down in good order, its answers are still on their way and say what was decided.
const lastWords = 10

// succession ends calls to a leader once another node has replaced it. The old leader may have
// gone silent, and its callers would wait until their time is over.
type succession struct {
	members *roster.Membership
	calls   *lifetime.Deadlines
	rtt     time.Duration

	// Guarded by mu.
	mu     sync.Mutex
	leader string             // name of the newest leader, also while there is none
	leads  context.Context    // ends lastWords after another node has replaced it
	end    context.CancelFunc // of leads
}

// update notes who leads according to r.
func (s *succession) update(r raftfix.Handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, id := r.LeaderWithID()
	if id == "" || NameOf(id) == s.leader {
		return
	}
	if end := s.end; end != nil {
		time.AfterFunc(lastWords*s.rtt, func() {
			end()
			for _, call := range s.calls.All() {
				if write, ok := call.(*forwarded); ok {
					write.withdrawIfReplaced()
				}
			}
		})
	}
	s.leader = NameOf(id)
	s.leads, s.end = context.WithCancel(context.Background())
}

// tenure returns a context that ends soon after the named leader is replaced. It is false if that
// has happened already.
func (s *succession) tenure(leader string) (context.Context, bool) {
	s.update(s.members.Running()) // Raft's observers hear of a change a moment later
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leads, s.leader == leader
}

// whileLeads does what Node.WhileLeads promises.
func (s *succession) whileLeads(ctx context.Context, leader string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	leads, ok := s.tenure(leader)
	if !ok {
		cancel(errReplaced)
		return ctx, func() {}
	}
	stop := context.AfterFunc(leads, func() { cancel(errReplaced) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
