package cluster

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/epoch"
)

const (
	tickEvery        = time.Second      // how far the cluster clock may fall behind while a lease lives
	cleanupTickEvery = 10 * time.Minute // the same while there is only memory to free
	cleanupDelay     = 10 * time.Second // so that one tick cleans up after many commands
)

// leader follows Raft's elections. While this node leads, it keeps the cluster clock going and
// does the leader's regular duties.
type leader struct {
	cfg        Config
	life       *lifetime
	members    *membership
	store      *store
	proposer   *proposer
	comparer   *comparer
	expirer    *expirer
	waiters    *waiters
	changes    *memberChanges
	continuity *continuity
	log        hclog.Logger
	fail       func(error) // ends the node
}

// run begins and ends this node's leadership as Raft says, until the node stops. If Raft ends by
// itself, this node was removed from the cluster.
//
// A value from LeaderCh only means that something may have changed. The channel keeps just the
// newest value, and leadership may be lost and regained in between.
func (l *leader) run() {
	r := l.members.raft.Load()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-l.life.ctx.Done():
			l.end()
			return
		case <-l.life.down:
			l.fail(&Error{Reason: Removed})
			return
		case <-r.LeaderCh():
		case <-l.store.earlier:
		case <-timer.C:
		}
		l.update(r)
		timer.Reset(l.nextUpdate())
	}
}

func (l *leader) update(r *raft.Raft) {
	lead := l.members.lead.Load()
	leads, term := r.State() == raft.Leader, r.CurrentTerm()
	if lead != nil && (!leads || lead.term != term) {
		l.end()
		lead = nil
	}
	if leads && lead == nil {
		lead = l.begin(r, term)
	}
	if lead != nil {
		l.tick(lead)
	}
}

// begin starts to lead. A Barrier makes sure that the state holds everything that was ever
// acknowledged. It returns nil if the node lost leadership before that.
func (l *leader) begin(r *raft.Raft, term uint64) *leadership {
	var err error
	prepare := func() {
		if err = r.Barrier(0).Error(); err == nil && l.store.head.Load().ClusterID == "" {
			err = l.foundStore(r, term)
		} else if err == nil && !l.cfg.SmallNumbers {
			err = l.continuity.secureTokens(r, l.firstStamp(term))
		}
		if err == nil {
			err = l.waiters.takeOver(r, l.firstStamp(term))
		}
	}
	if !l.life.untilDown(prepare) {
		return nil
	}
	if err != nil {
		l.log.Debug("begin to lead", "term", term, "error", err)
		return nil
	}
	if r.State() != raft.Leader || r.CurrentTerm() != term {
		return nil
	}
	lead := &leadership{
		term: term, clockMs: l.store.head.Load().ClockMs, since: l.cfg.Elapsed(), elapsed: l.cfg.Elapsed, ended: make(chan struct{}),
	}
	l.members.lead.Store(lead)
	l.log.Info("leading", "term", term)
	l.life.run(func() { l.doDuties(lead) })
	l.life.run(func() { l.waiters.reportAbsent(lead) })
	return lead
}

// foundStore commits the first entry of a new store, before those of any client. Its numbers
// begin at the current epoch, as after a restore. So databases that have seen the tokens of an
// earlier cluster accept those of this one.
//
// The first administrator is in the same entry. So there is no moment in which a stranger could become
// that, or use the store without a credential.
func (l *leader) foundStore(r *raft.Raft, term uint64) error {
	access, err := l.cfg.FirstAccess()
	if err != nil {
		l.fail(fmt.Errorf("make the first administrator: %w", err)) // another node may be able to
		return err
	}
	op := &fsm.FoundCluster{ClusterID: l.members.clusterID(), MaxSize: l.cfg.MaxSize, Access: access}
	if !l.cfg.SmallNumbers {
		op.Above = epoch.Least(l.cfg.Wall(), 0)
	}
	if level := l.members.foundingLevel.Load(); level > fsm.Level1 { // first, so that the next leader repeats what is missing
		if err := commitFirst(r, l.firstStamp(term), &fsm.Raise{Level: level}); err != nil {
			return err
		}
	}
	return commitFirst(r, l.firstStamp(term), op)
}

// firstStamp is the stamp of what a leader commits before it begins to lead. It doesn't move the clock.
func (l *leader) firstStamp(term uint64) fsm.Stamp {
	return fsm.Stamp{Term: term, WallMs: l.cfg.Wall().UnixMilli()}
}

// commitFirst commits op while the leader accepts no proposals yet.
func commitFirst(r *raft.Raft, stamp fsm.Stamp, op fsm.Op) error {
	c := fsm.NewCommand(fsm.Request{}, op)
	c.Stamp = stamp
	return r.Apply(fsm.Encode(c), enqueueLimit).Error()
}

func (l *leader) end() {
	if lead := l.members.stopLeading(); lead != nil {
		l.log.Info("no longer leading", "term", lead.term)
	}
}

// tick commits a tick if one is due, so that leases end although nobody writes.
func (l *leader) tick(lead *leadership) {
	if next := nextTick(l.store.head.Load()); next != 0 && lead.now() >= next {
		l.proposer.tryCommit(l.cfg.heartbeat(), &fsm.Command{Op: &fsm.Tick{}})
	}
}

// nextUpdate returns how long the loop may wait if nothing else wakes it.
func (l *leader) nextUpdate() time.Duration {
	const idle, retry = time.Second, 50 * time.Millisecond
	lead := l.members.lead.Load()
	if lead == nil {
		if l.members.raft.Load().State() == raft.Leader {
			return retry // the Barrier failed, or there is a new term
		}
		return idle
	}
	next := nextTick(l.store.head.Load())
	if next == 0 {
		return idle
	}
	return min(idle, max(time.Millisecond, time.Duration(next-lead.now())*time.Millisecond))
}

// nextTick returns the time on the cluster clock at which a tick is due, or 0 for never. If a
// store has nothing to end or to clean up, no ticks are committed.
func nextTick(head *fsm.Head) int64 {
	next := int64(0)
	due := func(atMs int64, every time.Duration) {
		// The clock only moves with commands, and each new leader continues from the last
		// one. Without ticks in between, repeated elections could keep a dead lease alive.
		atMs = min(atMs, head.ClockMs+every.Milliseconds())
		if next == 0 || atMs < next {
			next = atMs
		}
	}
	if head.Deadline != 0 {
		due(head.Deadline, tickEvery)
	}
	if head.CleanupMs != 0 {
		due(max(head.CleanupMs, head.ClockMs)+cleanupDelay.Milliseconds(), cleanupTickEvery)
	}
	return next
}

// doDuties applies the settings from this node's configuration, gives votes to members that have
// caught up, lets the replicas compare themselves, and removes expired credentials, until this leadership
// ends.
func (l *leader) doDuties(lead *leadership) {
	every := time.NewTicker(tickEvery)
	defer every.Stop()
	audited, expired := l.cfg.Elapsed(), l.cfg.Elapsed()
	for {
		current := l.store.head.Load().Settings
		if wanted := l.cfg.Settings.apply(current); wanted != current {
			l.proposer.tryCommit(2*l.cfg.heartbeat(), &fsm.Command{Op: &fsm.Configure{Settings: wanted}})
		}
		l.changes.promote()
		if now := l.cfg.Elapsed(); auditDue(l.store.head.Load(), now-audited) && l.comparer.audit(l.life.ctx) {
			audited = now
		}
		if now := l.cfg.Elapsed(); now-expired >= expireEvery {
			l.expirer.removeExpired(l.life.ctx)
			expired = now
		}
		select {
		case <-lead.ended:
			return
		case <-every.C:
		}
	}
}

// leadership is the time in which this node leads in one term. It begins after the first Barrier
// of the term, when every entry of earlier terms is applied here.
type leadership struct {
	term    uint64
	clockMs int64                // cluster clock at the Barrier
	since   time.Duration        // monotonic time at the Barrier
	elapsed func() time.Duration // monotonic time now
	ended   chan struct{}

	committed atomic.Int64 // monotonic time of the newest commit, a time.Duration; 0 before the first
}

// now returns the cluster clock in milliseconds. It only adds the monotonic time since this node's
// own Barrier. So elections make leases longer, never shorter.
func (l *leadership) now() int64 { return l.clockMs + (l.elapsed() - l.since).Milliseconds() }

func (l *leadership) stamp(wall time.Time) fsm.Stamp {
	return fsm.Stamp{Term: l.term, ClockMs: l.now(), WallMs: wall.UnixMilli()}
}

func (l *leadership) noteCommit() { l.committed.Store(int64(l.elapsed())) }

// sinceCommit returns how long ago this leader last committed an entry. The Barrier was one.
func (l *leadership) sinceCommit() time.Duration {
	return l.elapsed() - max(l.since, time.Duration(l.committed.Load()))
}
