package duties

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
)

const (
	commitCheckEvery = 500 * time.Millisecond

	// How long a leader may fail to commit. The limits grow with heartbeat timeouts above 500 ms.
	stallNoticed = 2 * time.Second // before its metric says so
	stallLimit   = 6 * time.Second // before it gives way, if there is no sign of work; the watchdog allows a write 5 s
	workLimit    = time.Minute     // before it gives way in any case; twice as long each time until there is a commit
)

// CommitWatch makes a leader give way if it can't commit, whatever the cause. Raft itself is content as
// long as heartbeats get responses.
//
// An idle leader has nothing to prove. The watch begins when a proposal does not succeed, and then
// proposes ticks itself. So only a leader that keeps failing gives way. The watch counts its own checks
// instead of reading a clock, so a process that was paused sees no stall.
type CommitWatch struct {
	Life      *lifetime.Lifetime
	Members   *roster.Membership
	Store     *machine.Store
	StartTick func(deadline time.Time) // proposes a tick, and does not wait
	Unproven  func() bool              // a proposal has begun or failed since the last one succeeded
	Heartbeat time.Duration
	Log       hclog.Logger

	stalled atomic.Bool // for longer than stallNoticed
}

// Run watches until the node stops.
func (w *CommitWatch) Run() {
	stretch := max(1, float64(w.Heartbeat)/float64(commitCheckEvery))
	exceeds := func(d, limit time.Duration) bool { return float64(d) >= float64(limit)*stretch }
	var stall, withoutWork time.Duration
	var work workSigns
	limit, gaveWayAt := workLimit, uint64(0)
	for w.Life.PauseAbout(commitCheckEvery) {
		term, working := w.Members.Running().CurrentTerm(), work.check(w)
		stall, withoutWork = stall+commitCheckEvery, withoutWork+commitCheckEvery
		if !w.awaitsCommit() {
			stall, withoutWork = 0, 0
		} else if working {
			withoutWork = 0
		}
		if work.applied != gaveWayAt {
			limit = workLimit
		}
		w.stalled.Store(exceeds(stall, stallNoticed))
		switch {
		case (exceeds(withoutWork, stallLimit) || exceeds(stall, limit)) && len(w.Members.Voters()) > 1:
			limit, gaveWayAt = max(limit, 2*stall), work.applied
			w.GiveWay(term, "this leader cannot commit, and gives way", "for", stall)
			stall, withoutWork = 0, 0
		case stall > commitCheckEvery:
			w.StartTick(time.Now().Add(commitCheckEvery))
		}
	}
}

// awaitsCommit reports whether Raft leads here and should have committed since the last check, but has not.
func (w *CommitWatch) awaitsCommit() bool {
	if w.Members.Running().State() != raftfix.Leader {
		return false
	}
	lead := w.Members.Lead.Load()
	return lead == nil || w.Unproven() && lead.SinceCommit() >= commitCheckEvery
}

// GiveWay ends this node's leadership, and leaves the next election to the others. It logs the reason.
func (w *CommitWatch) GiveWay(term uint64, reason string, details ...any) {
	w.Members.GiveWay(term)
	w.Log.Error(reason, append([]any{"term", term}, details...)...)
	w.Life.Pause(raftfix.AbstainTimeouts * w.Heartbeat)
}

// CanCommit reports whether this node leads, and has no reason to doubt that it can commit.
func (w *CommitWatch) CanCommit() bool { return w.Members.Leads() && !w.stalled.Load() }

// workSigns tells a cluster that is busy from one that is stuck.
type workSigns struct {
	applied  uint64        // at the last check
	applying bool          // the same
	excused  time.Duration // how much longer the followers may be busy with a long entry
}

// check reports whether there was work since the last check that a commit may have to wait for.
func (s *workSigns) check(w *CommitWatch) bool {
	applied, applying := w.Store.Head.Load().Index, !w.Store.Applying.TryLock()
	if !applying {
		w.Store.Applying.Unlock()
	}
	advanced := applied != s.applied
	s.excused = max(0, s.excused-commitCheckEvery)
	if applying && s.applying && !advanced { // such as a restore, which may take the followers even longer
		s.excused = workLimit
	}
	s.applied, s.applying = applied, applying
	return w.Members.SawWork() || advanced || s.excused > 0
}
