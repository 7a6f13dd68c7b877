package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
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
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/trouble"
)

// diskGuard refuses writes that let the store grow while too few voters have free disk space.
//
// A full disk costs more than the writes that do not fit. Raft panics if it cannot record a term,
// a node that was killed cannot start, and even deleting needs some space. So the cluster stops
// growing before it depends on a node that is nearly full.
//
// The free space need not show a quota, and the mark may be 0. So a node also counts as full from an append that has
// failed, until it can reserve space again. Clients' writes can't test that, because each failure costs an election.
//
// A node that has lost its files is as unfit to lead as a full one. If too many are, see checkDurable.
type diskGuard struct {
	life      *lifetime.Lifetime
	members   *roster.Membership
	peers     *roster.Peers
	transfers *raftfix.Transfers
	heartbeat time.Duration
	log       hclog.Logger
	troubles  *trouble.Set

	freeSpace  func() (uint64, error)
	mark       uint64        // bytes of free space below which a node counts as full; 0 for never
	checkSpace func() error  // see storage.Stores; may be nil
	checkFiles func() error  // see watchFiles
	alarm      chan struct{} // makes run call checkSpace at once; holds one

	// Owned by run.
	free      uint64
	belowMark bool

	refusal atomic.Pointer[error] // why the disk has no space for the log; nil if it has

	own  atomic.Pointer[space]  // this node's when last measured; nil before
	full atomic.Pointer[string] // why the store may not grow, while this node leads; nil if it may

	volatile atomic.Bool // a commit of this node, if it leads, would not be in the files of a majority

	voters atomic.Pointer[voterSpaces] // as of the last round; nil unless this node leads
}

// space is the free disk space of one node.
type space struct {
	name string
	free uint64 // bytes
	low  bool   // below the mark, or not yet a quarter above it again, or without space for the log
	lost bool   // its files are gone or replaced; free and low then mean nothing
}

// lostSpace is the free space by which a node says that it has lost its files. It also says that it is low, so a leader
// before 0.10.0 takes it for full.
const lostSpace = math.MaxUint64

// fits reports whether a node can store more.
func (s space) fits() bool { return !s.low && !s.lost }

// describe says why a node counts as full.
func (g *diskGuard) describe(s space) string {
	if s.lost {
		return s.name + " has lost its files"
	}
	if s.free >= g.mark+g.mark/4 {
		return s.name + " has no space for its log"
	}
	return fmt.Sprintf("%s has %d MiB free", s.name, s.free>>20)
}

// checkGrowth refuses op if it lets the store grow and there is no space for that.
func (g *diskGuard) checkGrowth(op fsm.Op, state func() *fsm.State) error {
	why := g.full.Load()
	if why == nil && g.refusal.Load() != nil { // a new leader has not asked the others yet
		why = new(NameOf(g.members.Self) + " has no space for its log")
	}
	if why == nil || !fsm.Grows(op) || locksKeys(op, state) {
		return nil
	}
	text := *why
	if g.mark > 0 {
		text += fmt.Sprintf("; the mark is %d MiB", g.mark>>20)
	}
	return &Error{Reason: StorageLow, RetryAfter: 5 * time.Second, Err: errors.New(text)}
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

// noteRefusal notes that an append has failed.
func (g *diskGuard) noteRefusal(err error) {
	if before := g.refusal.Swap(&err); before == nil {
		g.raiseAlarm()
	}
}

// noteOtherFull notes that another member has no space for its log. This node stores the same data, so it may be next.
func (g *diskGuard) noteOtherFull() {
	if g.refusal.Load() == nil { // or two full nodes would wake each other without end
		g.raiseAlarm()
	}
}

func (g *diskGuard) raiseAlarm() {
	select {
	case g.alarm <- struct{}{}:
	default:
	}
}

// run measures the free space every second. While this node leads, it also decides whether the
// store may grow. The mark leaves enough space for what is written in between.
func (g *diskGuard) run() {
	lossLog := g.log.With("advice", trouble.FilesLost.Advice)
	for alarmed := false; ; {
		lost := g.checkFiles()
		g.troubles.Check(lossLog, trouble.FilesLost, "", lost)
		if lost == nil {
			g.updateSpace(alarmed)
		} else {
			g.noteLost()
		}
		if g.members.Leads() {
			g.updateFull()
		} else {
			g.full.Store(nil)
			g.voters.Store(nil)
			g.volatile.Store(lost != nil) // in case it leads before the next round
		}
		select {
		case <-g.alarm:
			alarmed = true
		case <-g.life.After(coarse.Wait(time.Second)):
			alarmed = false
		case <-g.life.Ctx.Done():
			return
		}
	}
}

// updateSpace measures this node's space, and warns the others if it has none for the log.
func (g *diskGuard) updateSpace(alarmed bool) {
	if alarmed || g.refusal.Load() != nil {
		g.updateRefusal()
	}
	g.measure()
	if g.refusal.Load() != nil {
		g.warnOthers()
	}
}

// noteLost replaces updateSpace while files are lost. Failed appends are no sign of a full disk then, and a trial file
// would be in a directory that may be another's.
func (g *diskGuard) noteLost() {
	g.troubles.End(trouble.DiskFull, "")
	g.own.Store(&space{name: NameOf(g.members.Self), free: g.free, lost: true})
}

// updateRefusal finds out whether the disk has space for the log.
func (g *diskGuard) updateRefusal() {
	before := g.refusal.Load()
	var err error
	if g.checkSpace != nil {
		err = g.checkSpace()
	}
	if err != nil {
		g.refusal.Store(&err)
	} else {
		g.refusal.CompareAndSwap(before, nil) // unless an append has failed meanwhile
	}
	g.troubles.Check(g.log, trouble.DiskFull, "", err)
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

// measure updates this node's own space. If the free bytes cannot be measured, the last result stays.
func (g *diskGuard) measure() {
	if g.mark > 0 {
		g.measureFree()
	}
	g.own.Store(&space{name: NameOf(g.members.Self), free: g.free, low: g.belowMark || g.refusal.Load() != nil})
}

func (g *diskGuard) measureFree() {
	free, err := g.freeSpace()
	g.troubles.Check(g.log, trouble.FreeSpace, "", err)
	if err != nil {
		return
	}
	below := free < g.mark || g.belowMark && free < g.mark+g.mark/4
	if below != g.belowMark {
		g.log.Warn("free space", "bytes", free, "low", below)
	}
	g.free, g.belowMark = free, below
}

// updateFull decides whether the store may grow. It may if a majority of the voters has space. A
// leader that has none itself transfers leadership to one that has.
func (g *diskGuard) updateFull() {
	voters := g.members.Voters()
	others := g.otherVoters()
	own := *g.own.Load()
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
	g.voters.Store(&all)
	g.volatile.Store(all.lackFiles())
	withSpace := len(roomy)
	if own.fits() {
		withSpace++
	}
	majority := withSpace > len(voters)/2
	switch {
	case len(low) == 0, majority && own.fits():
		g.full.Store(nil)
		return
	case majority && g.transferLeadership(roomy):
		return
	}
	slices.Sort(low)
	why := strings.Join(low, ", ")
	if g.full.Swap(&why) == nil {
		g.log.Warn(refusalMessage(g.volatile.Load()), "because", why)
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
	if g.own.Load().lost {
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

// serve answers spaceOf.
func (g *diskGuard) serve() []byte {
	s := g.own.Load()
	if s == nil {
		s = new(space)
	}
	if s.lost {
		s = &space{free: lostSpace, low: true}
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
