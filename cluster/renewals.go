package cluster

import (
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// maxPendingRenewals limits the renewals that wait for Raft. They have their own queue, so renewals
// and writes cannot crowd each other out. It is empty after eight groups.
const maxPendingRenewals = 8 * fsm.MaxRenewals

// Each entry costs every node a sync. So renewals that come in a steady stream wait for each other. The wait grows
// with the size of the last entry, and so only builds up from about 2,000 renewals a second.
const (
	waitForRenewal = 500 * time.Microsecond
	maxRenewalWait = 20 * time.Millisecond
	enoughRenewals = 256 // for an entry. A wait for more would slow down clients that catch up after an election
)

// reportSpacing is the time between two entries that only renew reports. Nothing waits for those, and an idle fleet
// would otherwise cost a sync for each. It must stay well below the time after which a client sends a copy.
const reportSpacing = 100 * time.Millisecond

// renewalGroup is the renewals that share one log entry.
type renewalGroup struct {
	claimed []*proposal
	entries [][]byte // of claimed
}

// renewalSchedule spaces those entries. The goroutine of the proposer owns it.
type renewalSchedule struct {
	nextAt    time.Time // when the next entry is due, unless writes take it along
	reportsAt time.Time // the same if it has only reports
}

// add adds p, unless its caller has given up.
func (g *renewalGroup) add(p *proposal) {
	if p.claim() {
		g.claimed, g.entries = append(g.claimed, p), append(g.entries, p.entry)
	}
}

// schedule sets the time of the entry that follows one with so many renewals.
func (g *renewalSchedule) schedule(renewals int) {
	g.nextAt = time.Now()
	g.reportsAt = g.nextAt
	if renewals < enoughRenewals {
		g.reportsAt = g.nextAt.Add(reportSpacing)
		g.nextAt = g.nextAt.Add(min(time.Duration(renewals-1)*waitForRenewal, maxRenewalWait))
	}
}

// awaitOthers waits until the entry is due. A write ends the wait, and is appended to writes.
func (g *renewalSchedule) awaitOthers(q *proposalQueue, writes []*proposal) []*proposal {
	if wait := time.Until(g.nextAt); wait > 0 && len(q.renewals) < enoughRenewals {
		select {
		case write := <-q.waiting:
			return append(writes, write)
		case <-time.After(wait):
		}
	}
	return writes
}

// awaitReports waits until an entry of reports is due. Any other proposal takes them along: a renewal is added to
// group, and a write is returned.
func (g *renewalSchedule) awaitReports(q *proposalQueue, group *renewalGroup) (writes []*proposal) {
	wait := time.Until(g.reportsAt)
	if wait <= 0 || len(q.reports) >= enoughRenewals {
		return nil
	}
	select {
	case write := <-q.waiting:
		return []*proposal{write}
	case renewal := <-q.renewals:
		group.add(renewal)
		return g.awaitOthers(q, nil)
	case <-time.After(wait):
		return nil
	}
}

// fill adds the renewals that are waiting, as far as they fit into the entry.
func (g *renewalGroup) fill(queue <-chan *proposal) {
	for waiting := len(queue); waiting > 0 && len(g.claimed) < fsm.MaxRenewals; waiting-- {
		g.add(<-queue)
	}
}

// size returns at least the bytes of the entry.
func (g *renewalGroup) size() (bytes int) {
	for _, entry := range g.entries {
		bytes += len(entry)
	}
	return bytes
}

// finish gives each caller its own part of the answer.
func (g *renewalGroup) finish(all answer) {
	for i, p := range g.claimed {
		own := all
		if all.err == nil {
			own.decision = &all.decision.Each[i]
		}
		p.finish(own)
	}
}

// applyRenewals gives Raft the waiting renewals as one entry. It returns nil if there is no answer
// to wait for.
func (p *proposer) applyRenewals(lead *roster.Leadership, g *renewalGroup) raftfix.ApplyFuture {
	if len(g.claimed) == 0 {
		return nil
	}
	if lead == nil {
		g.finish(answer{err: noLeader(p.members)})
		return nil
	}
	entry := fsm.JoinRenewals(g.entries)
	fsm.Restamp(entry, lead.Stamp(p.wall()))
	return p.members.Running().Apply(entry, 0) // see apply
}
