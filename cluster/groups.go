package cluster

import (
	"runtime"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
)

// maxUnderWay is the number of proposals in Raft from which on no further group begins. At a round trip of 60 ms it
// allows 40,000 a second. raftfix.MaxGroupBytes limits their bytes.
const maxUnderWay = 2_500

// group is the proposals that Raft gets together, so that they share an fsync.
type group struct {
	lead     *roster.Leadership // nil refuses them all
	writes   []*proposal
	futures  []raftfix.ApplyFuture // of writes; nil if there is no answer to wait for
	renewals renewalGroup
	renewed  raftfix.ApplyFuture
	load     load
}

// load is what one group or several have given to Raft.
type load struct{ groups, proposals, bytes int }

// underWay is the groups that wait for Raft on other goroutines. The proposer's goroutine owns it.
type underWay struct {
	load
	ended  chan load
	newest time.Time // when the last group began
}

func (u *underWay) add(l load) {
	u.load = load{u.groups + l.groups, u.proposals + l.proposals, u.bytes + l.bytes}
}

func (u *underWay) remove(l load) { u.add(load{-l.groups, -l.proposals, -l.bytes}) }

func (u *underWay) full() bool {
	return u.groups >= lifetime.MaxOverlap || u.proposals >= maxUnderWay || u.bytes >= raftfix.MaxGroupBytes
}

// run gives Raft all waiting proposals as one group, again and again. On a short line it waits for their answers in
// between, so the groups grow by themselves under load. On a long line that wait would cost a second round trip.
func (p *proposer) run() {
	var (
		open     = underWay{ended: make(chan load, lifetime.MaxOverlap)}
		renewals renewalSchedule
	)
	for {
		p.awaitSpace(&open)
		p.store.Unasked.Store(open.groups == 0)
		g := new(group)
		select {
		case <-p.life.Ctx.Done():
			p.queue.refuseAll()
			for open.groups > 0 {
				open.remove(<-open.ended)
			}
			return
		case ended := <-open.ended:
			open.remove(ended)
			continue
		case first := <-p.queue.waiting:
			p.yieldIfAlone()
			g.writes = append(make([]*proposal, 0, min(1+len(p.queue.waiting), raftfix.MaxGroup)), first)
		case first := <-p.queue.renewals:
			g.renewals.add(first)
			g.writes = renewals.awaitOthers(p.queue, nil)
		case first := <-p.queue.reports:
			g.renewals.add(first)
			g.writes = renewals.awaitReports(p.queue, &g.renewals)
		}
		p.store.Unasked.Store(false)
		open.newest = time.Now()
		p.beginGroup(g, raftfix.MaxGroupBytes-open.bytes)
		if g.renewed != nil {
			renewals.schedule(len(g.renewals.claimed))
		}
		if p.overlaps() {
			open.add(g.load)
			go func() {
				p.finishGroup(g)
				open.ended <- g.load
			}()
		} else {
			writers := p.finishGroup(g)
			p.queue.gatherer.await(p.queue.waiting, writers, time.Since(open.newest))
		}
	}
}

// yieldIfAlone lets the handlers that are ready add their writes to a single one. Go runs a goroutine that was just
// woken before all others, so with one processor each write would get its own sync. A group that has formed doesn't
// wait, because an overloaded node has thousands of goroutines ready.
func (p *proposer) yieldIfAlone() {
	if len(p.queue.waiting) == 0 {
		runtime.Gosched()
	}
}

// overlaps reports whether a group may begin before the last one has ended. Raft commits nothing while it writes. So if
// the disk is slow compared with the line, each group would only hold up the one before.
func (p *proposer) overlaps() bool {
	return p.pace.Overlaps() && p.pace.RoundTrip() > 2*p.members.WriteTime()
}

// awaitSpace waits until the next group may begin.
func (p *proposer) awaitSpace(open *underWay) {
	for open.full() || len(open.ended) > 0 {
		open.remove(<-open.ended)
	}
	if open.groups > 0 {
		time.Sleep(p.pace.Gap(open.groups) - time.Since(open.newest))
	}
}

// beginGroup adds the waiting proposals to g, up to so many bytes, and gives them to Raft.
func (p *proposer) beginGroup(g *group, space int) {
	g.renewals.fill(p.queue.renewals)
	g.renewals.fill(p.queue.reports)
	renewals, bytes := len(g.renewals.claimed), g.renewals.size()
	g.writes = p.queue.fillGroup(g.writes, raftfix.MaxGroup-min(1, renewals), space-bytes)
	if !p.members.Transferring() {
		g.lead = p.members.Lead.Load()
	}
	g.renewed = p.applyRenewals(g.lead, &g.renewals)
	g.futures = make([]raftfix.ApplyFuture, len(g.writes))
	for i, waiting := range g.writes {
		g.futures[i], bytes = p.apply(g.lead, waiting), bytes+len(waiting.entry)
	}
	g.load = load{groups: 1, proposals: renewals + len(g.writes), bytes: bytes}
}

// finishGroup passes Raft's answers on to the callers. It returns how many writers there were at the first answer.
func (p *proposer) finishGroup(g *group) (writers int) {
	if g.renewed != nil {
		g.renewals.finish(awaitAnswer(g.lead, g.renewed))
	}
	for i, waiting := range g.writes {
		if g.futures[i] != nil {
			a := awaitAnswer(g.lead, g.futures[i])
			if writers == 0 { // before the first of them can come back
				writers = len(g.writes) + len(p.queue.waiting)
			}
			waiting.finish(a)
		}
	}
	return writers
}
