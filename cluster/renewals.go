package cluster

import (
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// maxPendingRenewals limits the renewals that wait for Raft. They have their own queue, so renewals
// and writes cannot crowd each other out. It is empty after eight groups.
const maxPendingRenewals = 8 * fsm.MaxRenewals

// renewalGroup is the renewals that share one log entry. The goroutine of the proposer owns it.
type renewalGroup struct {
	claimed []*proposal
	entries [][]byte // of claimed
}

// add adds p, unless its caller has given up.
func (g *renewalGroup) add(p *proposal) {
	if p.claim() {
		g.claimed, g.entries = append(g.claimed, p), append(g.entries, p.entry)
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

// finish gives each caller its own part of the answer, and empties the group.
func (g *renewalGroup) finish(all answer) {
	for i, p := range g.claimed {
		own := all
		if all.err == nil {
			own.decision = &all.decision.Each[i]
		}
		p.finish(own)
	}
	clear(g.claimed)
	clear(g.entries)
	g.claimed, g.entries = g.claimed[:0], g.entries[:0]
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
	return p.members.Running().Apply(entry, raftfix.EnqueueLimit)
}
