package cluster

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/cluster/internal/duties"
	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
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
	life       *lifetime.Lifetime
	members    *roster.Membership
	store      *machine.Store
	proposer   *proposer
	comparer   *duties.Comparer
	expirer    *duties.Expirer
	waiters    *waiters
	changes    *memberChanges
	continuity *duties.Continuity
	reach      *duties.Reach
	log        hclog.Logger
	fail       func(error) // ends the node
}

// run begins and ends this node's leadership as Raft says, until the node stops. If Raft ends by
// itself, this node was removed from the cluster.
//
// A value from LeaderCh only means that something may have changed. The channel keeps just the
// newest value, and leadership may be lost and regained in between.
func (l *leader) run() {
	r := l.members.Running()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-l.life.Ctx.Done():
			l.end()
			return
		case <-l.life.Down:
			l.fail(&Error{Reason: Removed})
			return
		case <-r.LeaderCh():
		case <-l.store.Earlier:
		case <-timer.C:
		}
		l.update(r)
		timer.Reset(l.nextUpdate())
	}
}

func (l *leader) update(r raftfix.Handle) {
	lead := l.members.Lead.Load()
	leads, term := r.State() == raftfix.Leader, r.CurrentTerm()
	if lead != nil && (!leads || lead.Term != term) {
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
func (l *leader) begin(r raftfix.Handle, term uint64) *roster.Leadership {
	var err error
	prepare := func() {
		if err = r.Barrier(0).Error(); err == nil && l.store.Head.Load().ClusterID == "" {
			err = l.foundStore(r, term)
		} else if err == nil && !l.cfg.SmallNumbers {
			err = l.continuity.SecureTokens(r, l.firstStamp(term))
		}
		if err == nil {
			err = l.waiters.takeOver(r, l.firstStamp(term))
		}
	}
	if !l.life.UntilDown(prepare) {
		return nil
	}
	if err != nil {
		l.log.Debug("begin to lead", "term", term, "error", err)
		return nil
	}
	if r.State() != raftfix.Leader || r.CurrentTerm() != term {
		return nil
	}
	lead := &roster.Leadership{
		Term: term, ClockMs: l.store.Head.Load().ClockMs, Since: l.cfg.Elapsed(), Elapsed: l.cfg.Elapsed, Ended: make(chan struct{}),
	}
	l.members.Lead.Store(lead)
	l.log.Info("leading", "term", term)
	l.life.Run(func() { l.doDuties(lead) })
	l.life.Run(func() { l.reach.Run(lead) })
	l.life.Run(func() { l.waiters.reportAbsent(lead) })
	return lead
}

// foundStore commits the first entry of a new store, before those of any client. Its numbers
// begin at the current epoch, as after a restore. So databases that have seen the tokens of an
// earlier cluster accept those of this one.
//
// The first administrator is in the same entry. So there is no moment in which a stranger could become
// that, or use the store without a credential.
func (l *leader) foundStore(r raftfix.Handle, term uint64) error {
	access, err := l.cfg.FirstAccess()
	if err != nil {
		l.fail(fmt.Errorf("make the first administrator: %w", err)) // another node may be able to
		return err
	}
	op := &fsm.FoundCluster{ClusterID: l.members.ClusterID(), MaxSize: l.cfg.MaxSize, Access: access}
	if !l.cfg.SmallNumbers {
		op.Above = epoch.Least(l.cfg.Wall(), 0)
	}
	if level := l.members.FoundingLevel.Load(); level > fsm.Level1 { // first, so that the next leader repeats what is missing
		if err := duties.CommitFirst(r, l.firstStamp(term), &fsm.Raise{Level: level}); err != nil {
			return err
		}
	}
	return duties.CommitFirst(r, l.firstStamp(term), op)
}

// firstStamp is the stamp of what a leader commits before it begins to lead. It doesn't move the clock.
func (l *leader) firstStamp(term uint64) fsm.Stamp {
	return fsm.Stamp{Term: term, WallMs: l.proposer.wall().UnixMilli()}
}

func (l *leader) end() {
	if lead := l.members.StopLeading(); lead != nil {
		l.log.Info("no longer leading", "term", lead.Term)
	}
}

// tick commits a tick if one is due, so that leases end although nobody writes.
func (l *leader) tick(lead *roster.Leadership) {
	if next := nextTick(l.store.Head.Load()); next != 0 && lead.Now() >= next {
		l.proposer.tryCommit(&fsm.Command{Op: &fsm.Tick{}})
	}
}

// nextUpdate returns how long the loop may wait if nothing else wakes it.
func (l *leader) nextUpdate() time.Duration {
	const idle, retry = time.Second, 50 * time.Millisecond
	lead := l.members.Lead.Load()
	if lead == nil {
		if l.members.Running().State() == raftfix.Leader {
			return retry // the Barrier failed, or there is a new term
		}
		return idle
	}
	next := nextTick(l.store.Head.Load())
	if next == 0 || checkStanding(l.proposer.rivals) != nil { // the tick would be refused
		return idle
	}
	return min(idle, max(time.Millisecond, time.Duration(next-lead.Now())*time.Millisecond))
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
func (l *leader) doDuties(lead *roster.Leadership) {
	every := time.NewTicker(tickEvery)
	defer every.Stop()
	audited, expired := l.cfg.Elapsed(), l.cfg.Elapsed()
	for {
		current := l.store.Head.Load().Settings
		if wanted := l.cfg.Settings.apply(current); wanted != current {
			l.proposer.tryCommit(&fsm.Command{Op: &fsm.Configure{Settings: wanted}})
		}
		l.changes.promote()
		if now := l.cfg.Elapsed(); duties.AuditDue(l.store.Head.Load(), now-audited) && l.comparer.Audit(l.life.Ctx) {
			audited = now
		}
		if now := l.cfg.Elapsed(); now-expired >= duties.ExpireEvery {
			l.expirer.RemoveExpired(l.life.Ctx)
			expired = now
		}
		select {
		case <-lead.Ended:
			return
		case <-every.C:
		}
	}
}
