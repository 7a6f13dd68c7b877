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
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/trouble"
)

// diskGuard refuses writes that let the store grow while too few voters have free disk space.
//
// A full disk costs more than the writes that do not fit. Raft panics if it cannot record a term,
// a node that was killed cannot start, and even deleting needs some space. So the cluster stops
// growing before it depends on a node that is nearly full.
type diskGuard struct {
	life      *lifetime.Lifetime
	members   *roster.Membership
	peers     *roster.Peers
	transfers *raftfix.Transfers
	heartbeat time.Duration
	log       hclog.Logger
	troubles  *trouble.Set

	freeSpace func() (uint64, error)
	mark      uint64 // bytes of free space below which a node counts as full; 0 for never

	own  atomic.Pointer[space]  // this node's when last measured; nil before
	full atomic.Pointer[string] // why the store may not grow, while this node leads; nil if it may
}

// space is the free disk space of one node.
type space struct {
	name string
	free uint64 // bytes
	low  bool   // below the mark, or not yet a quarter above it again
}

func (s space) String() string { return fmt.Sprintf("%s has %d MiB free", s.name, s.free>>20) }

// checkGrowth refuses op if it lets the store grow and there is no space for that.
func (g *diskGuard) checkGrowth(op fsm.Op) error {
	if why := g.full.Load(); why != nil && fsm.Grows(op) {
		return &Error{Reason: StorageLow, RetryAfter: 5 * time.Second, Err: fmt.Errorf("%s; the mark is %d MiB", *why, g.mark>>20)}
	}
	return nil
}

// run measures the free space every second. While this node leads, it also decides whether the
// store may grow. The mark leaves enough space for what is written in between.
func (g *diskGuard) run() {
	for {
		g.measure()
		switch {
		case !g.members.Leads():
			g.full.Store(nil)
		case g.own.Load() != nil:
			g.updateFull()
		}
		if !g.life.Pause(time.Second) {
			return
		}
	}
}

// measure updates this node's own free space. If it cannot be measured, the last result stays.
func (g *diskGuard) measure() {
	free, err := g.freeSpace()
	g.troubles.Check(g.log, trouble.FreeSpace, "", err)
	if err != nil {
		return
	}
	was := g.own.Load()
	wasLow := was != nil && was.low
	now := &space{name: NameOf(g.members.Self), free: free, low: free < g.mark || wasLow && free < g.mark+g.mark/4}
	g.own.Store(now)
	if now.low != wasLow {
		g.log.Warn("free space", "bytes", free, "low", now.low)
	}
}

// updateFull decides whether the store may grow. It may if a majority of the voters has space. A
// leader that has none itself transfers leadership to one that has.
func (g *diskGuard) updateFull() {
	voters := g.members.Voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(v raftfix.Server) bool { return v.ID == g.members.Self })
	own := *g.own.Load()
	var low []string
	var roomy []raftfix.Server // other voters that have space
	if own.low {
		low = append(low, own.String())
	}
	for i, s := range roster.AskAll(others, g.spaceOf) {
		switch {
		case s == nil:
		case s.low:
			low = append(low, s.String())
		default:
			roomy = append(roomy, others[i])
		}
	}
	withSpace := len(roomy)
	if !own.low {
		withSpace++
	}
	majority := withSpace > len(voters)/2
	switch {
	case len(low) == 0, majority && !own.low:
		g.full.Store(nil)
		return
	case majority && g.transferLeadership(roomy):
		return
	}
	slices.Sort(low)
	why := strings.Join(low, ", ")
	if g.full.Swap(&why) == nil {
		g.log.Warn("too little disk space: writes are refused", "because", why)
	}
}

// transferLeadership reports whether one of the servers took over.
func (g *diskGuard) transferLeadership(to []raftfix.Server) bool {
	ctx, cancel := context.WithTimeout(g.life.Ctx, 2*g.transfers.Patience(to))
	defer cancel()
	if _, err := g.transfers.ToOneOf(ctx, to, raftfix.Stays); err != nil {
		return false
	}
	g.log.Info("too little disk space: leadership transferred")
	return true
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
	return s
}

// serve answers spaceOf.
func (g *diskGuard) serve() []byte {
	s := g.own.Load()
	if s == nil {
		s = new(space)
	}
	var e codec.Encoder
	e.Uint(s.free)
	e.Bool(s.low)
	return e.Bytes
}

// freeSpace returns the bytes that a user without privileges may still write under dir.
func freeSpace(dir string) (uint64, error) {
	free, err := platform.FreeSpace(dir)
	if err != nil {
		return 0, fmt.Errorf("free space of %s: %w", dir, err)
	}
	return free, nil
}
