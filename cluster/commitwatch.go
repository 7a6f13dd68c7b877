package cluster

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

const (
	commitCheckEvery = 500 * time.Millisecond

	// How long a leader may fail to commit. The limits grow with heartbeat timeouts above 500 ms.
	stallNoticed = 2 * time.Second // before its metric says so
	stallLimit   = 5 * time.Second // before it gives way, if there is no sign of work
	workLimit    = time.Minute     // before it gives way in any case

	// abstainTimeouts is for how many heartbeat timeouts a node that gave way starts no election.
	abstainTimeouts = 6
)

// commitWatch makes a leader give way if it can't commit, whatever the cause. Raft itself is content as
// long as heartbeats get responses.
//
// An idle leader has nothing to prove. The watch begins when a proposal does not succeed, and then
// proposes ticks itself. So only a leader that keeps failing gives way. The watch counts its own checks
// instead of reading a clock, so a process that was paused sees no stall.
//
// Raft has no call to step down, and a transfer needs a Raft that works. So the node stops sending as
// the leader of its term, see leaderTransport. Its lease then expires, and the others elect a leader.
type commitWatch struct {
	life      *lifetime
	members   *membership
	store     *store
	proposer  *proposer
	heartbeat time.Duration
	log       hclog.Logger

	// Signs of work, set by leaderTransport.
	stored    atomic.Bool  // a member has stored entries since the last check
	snapshots atomic.Int32 // that members are receiving or installing

	stalled    atomic.Bool   // for longer than stallNoticed
	givenUp    atomic.Uint64 // the newest term in which this node gave way
	abstaining atomic.Bool
}

// run watches until the node stops.
func (w *commitWatch) run() {
	stretch := max(1, float64(w.heartbeat)/float64(commitCheckEvery))
	exceeds := func(d, limit time.Duration) bool { return float64(d) >= float64(limit)*stretch }
	var stall, withoutWork time.Duration
	var work workSigns
	for w.life.pause(commitCheckEvery) {
		term, working := w.members.raft.Load().CurrentTerm(), work.check(w)
		stall, withoutWork = stall+commitCheckEvery, withoutWork+commitCheckEvery
		if !w.awaitsCommit() {
			stall, withoutWork = 0, 0
		} else if working {
			withoutWork = 0
		}
		w.stalled.Store(exceeds(stall, stallNoticed))
		switch {
		case (exceeds(withoutWork, stallLimit) || exceeds(stall, workLimit)) && len(w.members.voters()) > 1:
			w.giveWay(term, stall)
			stall, withoutWork = 0, 0
		case stall > commitCheckEvery:
			w.proposer.startCommit(time.Now().Add(commitCheckEvery), &fsm.Command{Op: &fsm.Tick{}}, func(*fsm.Decision, error) {})
		}
	}
}

// awaitsCommit reports whether Raft leads here and should have committed since the last check, but has not.
func (w *commitWatch) awaitsCommit() bool {
	if w.members.raft.Load().State() != raft.Leader {
		return false
	}
	lead := w.members.lead.Load()
	return lead == nil || w.proposer.unproven.Load() && lead.sinceCommit() >= commitCheckEvery
}

// giveWay ends this node's leadership, and leaves the next election to the others.
func (w *commitWatch) giveWay(term uint64, stall time.Duration) {
	w.abstaining.Store(true)
	defer w.abstaining.Store(false)
	w.givenUp.Store(term)
	w.log.Error("this leader cannot commit, and gives way", "term", term, "for", stall)
	w.life.pause(abstainTimeouts * w.heartbeat)
}

// canCommit reports whether this node leads, and has no reason to doubt that it can commit.
func (w *commitWatch) canCommit() bool { return w.members.leads() && !w.stalled.Load() }

// workSigns tells a cluster that is busy from one that is stuck.
type workSigns struct {
	applied  uint64        // at the last check
	applying bool          // the same
	excused  time.Duration // how much longer the followers may be busy with a long entry
}

// check reports whether there was work since the last check that a commit may have to wait for.
func (s *workSigns) check(w *commitWatch) bool {
	applied, applying := w.store.head.Load().Index, !w.store.applying.TryLock()
	if !applying {
		w.store.applying.Unlock()
	}
	advanced := applied != s.applied
	s.excused = max(0, s.excused-commitCheckEvery)
	if applying && s.applying && !advanced { // such as a restore, which may take the followers even longer
		s.excused = workLimit
	}
	s.applied, s.applying = applied, applying
	return w.stored.Swap(false) || w.snapshots.Load() > 0 || advanced || s.excused > 0
}
