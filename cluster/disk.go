package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/sys/coarse"
)

// diskGuard refuses writes that let the store grow while too few voters have free disk space.
//
// A full disk costs more than the writes that do not fit. Raft panics if it cannot record a term,
// a node that was killed cannot start, and even deleting needs some space. So the cluster stops
// growing before it depends on a node that is nearly full.
//
// A node that has lost its files is as unfit to lead as a full one. If too many are, see checkDurable.
type diskGuard struct {
	life      *lifetime.Lifetime
	members   *roster.Membership
	peers     *roster.Peers
	transfers *raftfix.Transfers
	heartbeat time.Duration
	log       hclog.Logger
	own       ownDisk

	verdict atomic.Pointer[diskVerdict] // of the last round; nil before
}

// diskVerdict is what one round has decided. It doesn't change once it is published.
type diskVerdict struct {
	voters   voterSpaces // nil unless this node leads
	full     string      // why the store may not grow, while this node leads; empty if it may
	volatile bool        // a commit of this node, if it leads, would not be in the files of a majority
}

func (g *diskGuard) lastVerdict() diskVerdict {
	if v := g.verdict.Load(); v != nil {
		return *v
	}
	return diskVerdict{}
}

// describe says why a node counts as full.
func (g *diskGuard) describe(s space) string {
	if s.lost {
		return s.name + " has lost its files"
	}
	if s.free >= g.own.mark+g.own.mark/4 {
		return s.name + " has no space for its log"
	}
	return fmt.Sprintf("%s has %d MiB free", s.name, s.free>>20)
}

// checkGrowth refuses op if it lets the store grow and there is no space for that.
func (g *diskGuard) checkGrowth(op fsm.Op, state func() *fsm.State) error {
	why := g.lastVerdict().full
	if why == "" && g.own.isRefusing() { // a new leader has not asked the others yet
		why = g.own.name + " has no space for its log"
	}
	if why == "" || !fsm.Grows(op) || locksKeys(op, state) {
		return nil
	}
	if g.own.mark > 0 {
		why += fmt.Sprintf("; the mark is %d MiB", g.own.mark>>20)
	}
	return &Error{Reason: StorageLow, RetryAfter: 5 * time.Second, Err: errors.New(why)}
}

// locksKeys reports whether op only asks for the lock of keys that exist. Nobody could delete fenced keys without it.
func locksKeys(op fsm.Op, state func() *fsm.State) bool {
	acquire, ok := op.(*fsm.Acquire)
	if !ok || acquire.Put != nil || acquire.Slots > 0 {
		return false
	}
	for e := range state().Entries(acquire.Resource, "") {
		if !fsm.Covers(acquire.Resource, e.Key) { // the resource is a key, and this is another one
			return false
		}
		if !e.Now.Deleted {
			return true
		}
	}
	return false
}

// run measures the free space every second. While this node leads, it also decides whether the
// store may grow. The mark leaves enough space for what is written in between.
func (g *diskGuard) run() {
	for alarmed := false; ; {
		own := g.own.measure(alarmed)
		if !own.lost && g.own.isRefusing() {
			g.warnOthers()
		}
		if g.members.Leads() {
			g.updateVerdict(own)
		} else {
			g.verdict.Store(&diskVerdict{volatile: own.lost}) // in case it leads before the next round
		}
		select {
		case <-g.own.alarm:
			alarmed = true
		case <-g.life.After(coarse.Wait(time.Second)):
			alarmed = false
		case <-g.life.Ctx.Done():
			return
		}
	}
}

// warnOthers lets the other voters check their disks. Each has reserved the rest of a segment, so a full disk shows at
// a different entry on each. Once a majority can't store an entry, no delete or renewal gets past it.
func (g *diskGuard) warnOthers() {
	ctx, cancel := context.WithTimeout(g.life.Ctx, g.heartbeat)
	defer cancel()
	roster.AskAll(g.otherVoters(), func(v raftfix.Server) error {
		_, err := g.peers.Call(ctx, v, roster.MethodDiskFull, nil)
		return err // the next round tries again
	})
}

func (g *diskGuard) otherVoters() []raftfix.Server {
	return slices.DeleteFunc(slices.Clone(g.members.Voters()), func(v raftfix.Server) bool { return v.ID == g.members.Self })
}

// updateVerdict decides whether the store may grow. It may if a majority of the voters has space. A
// leader that has none itself transfers leadership to one that has.
func (g *diskGuard) updateVerdict(own space) {
	voters := g.members.Voters()
	others := g.otherVoters()
	var low []string
	var roomy []raftfix.Server // other voters that have space
	if !own.fits() {
		low = append(low, g.describe(own))
	}
	spaces := roster.AskAll(others, g.spaceOf)
	all := voterSpaces{g.members.Self: &own}
	for i, s := range spaces {
		all[others[i].ID] = s
		switch {
		case s == nil:
		case !s.fits():
			low = append(low, g.describe(*s))
		default:
			roomy = append(roomy, others[i])
		}
	}
	withSpace := len(roomy)
	if own.fits() {
		withSpace++
	}
	majority := withSpace > len(voters)/2
	before, volatile := g.lastVerdict(), all.lackFiles()
	publish := func(full string) { g.verdict.Store(&diskVerdict{voters: all, full: full, volatile: volatile}) }
	switch {
	case len(low) == 0, majority && own.fits():
		publish("")
		return
	case majority:
		publish(before.full) // a transfer takes time, and needs no new refusal if it succeeds
		if g.transferLeadership(roomy) {
			return
		}
	}
	slices.Sort(low)
	why := strings.Join(low, ", ")
	publish(why)
	if before.full == "" {
		g.log.Warn(refusalMessage(volatile), "because", why)
	}
}

func refusalMessage(volatile bool) string {
	if volatile {
		return "too few voters have their files: changes are refused"
	}
	return "too little disk space: writes are refused"
}

// transferLeadership reports whether one of the servers took over.
func (g *diskGuard) transferLeadership(to []raftfix.Server) bool {
	ctx, cancel := context.WithTimeout(g.life.Ctx, 2*g.transfers.Patience(to))
	defer cancel()
	if _, err := g.transfers.ToOneOf(ctx, to, raftfix.Stays); err != nil {
		return false
	}
	if g.own.hasLostFiles() {
		g.log.Info("files are lost: leadership transferred")
	} else {
		g.log.Info("too little disk space: leadership transferred")
	}
	return true
}

// withSpace returns those of the other voters that have the space to lead.
func (g *diskGuard) withSpace(voters []raftfix.Server) (roomy []raftfix.Server) {
	for i, s := range roster.AskAll(voters, g.spaceOf) {
		if s != nil && s.fits() {
			roomy = append(roomy, voters[i])
		}
	}
	return roomy
}

// spaceOf asks another voter for its free space. It returns nil if there is no answer. A node
// whose build does not know the question counts as one with space.
func (g *diskGuard) spaceOf(v raftfix.Server) *space {
	ctx, cancel := context.WithTimeout(g.life.Ctx, g.heartbeat)
	defer cancel()
	reply, err := g.peers.Call(ctx, v, roster.MethodStorage, nil)
	if _, answered := errors.AsType[*transport.RemoteError](err); answered {
		return &space{name: NameOf(v.ID)}
	}
	if err != nil {
		return nil
	}
	d := codec.NewDecoder(reply)
	s := &space{name: NameOf(v.ID), free: d.Uint(), low: d.Bool()}
	if d.Close() != nil {
		return nil
	}
	s.lost = s.low && s.free == lostSpace
	return s
}
