package raftfix

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	MaxGroup      = 512     // proposals that Raft gets as one group, and entries of one AppendEntries
	MaxGroupBytes = 4 << 20 // bytes of all groups under way, so that they cannot hold up renewals for long
	MaxBehind     = 1_000   // entries that a member may be behind when it gets a vote or leadership

	callLimit = 10 * time.Second // for one of Raft's calls to make progress
)

// Raft is the Raft of one node, with all its guards. It exists before Raft starts, and then knows no
// servers and no leader.
type Raft struct {
	Self raft.ServerID

	cfg     Config
	log     hclog.Logger
	network *raft.NetworkTransport
	hooks   Hooks                     // set before Raft starts
	raft    atomic.Pointer[raft.Raft] // nil while the node is forming

	pipelines *pipelines
	timers    *timers
	catchUps  catchUps
	history   history // see forks.go
	ballot    atomic.Pointer[ballot]

	// The node does not take a snapshot and install one at the same time. Raft records its own snapshot as
	// the newest outside its main loop, even if it has installed a later one meanwhile.
	busyWithSnapshot atomic.Bool
	sole             soleSnapshot // guarded by busyWithSnapshot

	transferring atomic.Bool // see Transferring

	// See SawWork, GiveWay and abstain.
	worked       atomic.Bool
	givenUp      atomic.Uint64 // the newest term in which this node gave way
	abstainUntil atomic.Int64  // by timers.now
	appendFailed atomic.Bool   // the last one
}

// Config is what Raft runs on.
type Config struct {
	Self            raft.ServerID
	Life            *lifetime.Lifetime
	Stores          *storage.Stores
	Port            *transport.Port
	RTT, Heartbeat  time.Duration
	TrailingEntries uint64
	Logger          hclog.Logger
	Troubles        *trouble.Set
}

// Hooks connect Raft with the rest of the node. All must be set.
type Hooks struct {
	Machine     raft.BatchingFSM
	Transfers   *Transfers
	Address     func(raft.Server) raft.ServerAddress   // where a member is reached
	AddressOf   func(raft.ServerID) raft.ServerAddress // the same; empty for a stranger
	LastApplied func() uint64                          // command, by this process; snapshots don't count
	Fail        func(error)                            // ends the node
	Forked      func(index uint64) error               // ends the node for good, and returns why; see checkFork

	// What Raft keeps to itself. These are called from several goroutines, and must not block.
	OnState    func(r Handle, state raft.RaftState)
	OnLeader   func(r Handle, known bool)
	OnVote     func(from raft.ServerID, term uint64) // a member has voted for this node
	OnStored   func(by raft.ServerID, index uint64)  // a member has confirmed entries
	OnWrite    func(took time.Duration)              // this node has written entries
	OnRefused  func(err error)                       // its disk has refused entries
	OnTruncate func(wasted int64)                    // see guardedLog.DeleteRange

	// OnElsewhere reports a call that checkSender has refused. It must not block either.
	OnElsewhere func(from raft.ServerID, address raft.ServerAddress)
}

// Handle has the calls of Raft that the rest of the node may make. The others need a guard.
type Handle interface {
	State() raft.RaftState
	CurrentTerm() uint64
	LastIndex() uint64
	CommitIndex() uint64
	LastContact() time.Time
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	LeaderCh() <-chan bool
	Apply(command []byte, timeout time.Duration) raft.ApplyFuture
	Barrier(timeout time.Duration) raft.Future
	AddVoter(id raft.ServerID, at raft.ServerAddress, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	AddNonvoter(id raft.ServerID, at raft.ServerAddress, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	RemoveServer(id raft.ServerID, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	Shutdown() raft.Future
}

// New returns a Raft that has not started yet.
func New(cfg Config) *Raft {
	g := &Raft{Self: cfg.Self, cfg: cfg, log: cfg.Logger.Named("cluster")}
	g.catchUps.node = g
	cfg.Port.OnPulse(g.noteWork)
	g.network = cfg.Port.RaftTransport(callLimit)
	return g
}

// Start starts Raft on the node's stores. Raft reads its state from there.
func (g *Raft) Start(hooks Hooks) error {
	g.hooks = hooks
	stores, life := g.cfg.Stores, g.cfg.Life
	over := &guardedTransport{NetworkTransport: g.network, node: g, retries: retries{node: g}, calls: make(chan raft.RPC), pipelined: make(chan raft.RPC)}
	beats := &heartbeats{node: g, timeout: g.cfg.Heartbeat, down: life.Down, loop: over.calls, answered: make(chan *raft.AppendEntriesRequest, 1)}
	over.heartbeat, g.pipelines = beats.receive, newPipelines(g)
	g.timers = newTimers(g, over.calls)
	g.history.load(stores)
	log, stable := guardedLog{stores.Log, g}, &guardedStable{StableStore: stores.Stable, node: g}
	settings := g.cfg.settings()
	reporter := g.reportTrouble(settings)
	r, err := raft.NewRaft(settings, hooks.Machine, log, stable, stores.Snapshots, over)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	if g.timers.settings, err = newLiveSettings(r); err != nil {
		return errors.Join(err, r.Shutdown().Error())
	}
	r.RegisterObserver(raft.NewObserver(nil, false, g.observe))
	r.RegisterObserver(reporter)
	g.raft.Store(r)
	g.cfg.Port.OnPipeline(func(conn net.Conn) {
		err := serveInbox(conn, over.pipelined)
		g.log.Debug("pipeline closed", "remote", conn.RemoteAddr(), "reason", err)
	})
	go g.timers.run()
	go over.deliver()
	go beats.run()
	go (&takeover{node: g, life: life, transport: over, rtt: g.cfg.RTT}).run()
	if stores.Watch != nil {
		// Not one of the node's tasks: Close waits for those before it stops Raft. Only that
		// ends a question that Raft does not answer.
		go watchMainLoop(r, stores.Watch, life)
	}
	return nil
}

func (g *Raft) observe(o *raft.Observation) bool {
	switch seen := o.Data.(type) {
	case raft.RaftState:
		g.pipelines.closeAll()
		g.timers.expired.Store(false)
		g.timers.apply(o.Raft)
		g.hooks.OnState(o.Raft, seen)
		// Nobody could see this by asking for Raft's state, which may say Shutdown only
		// for a moment.
		if seen == raft.Shutdown {
			close(g.cfg.Life.Down)
		}
	case raft.LeaderObservation:
		g.hooks.OnLeader(o.Raft, seen.LeaderID != "")
	}
	return false
}

// Running returns Raft once it has started, and nil before.
func (g *Raft) Running() Handle {
	if r := g.raft.Load(); r != nil {
		return r
	}
	return nil
}

// LocalAddress returns the address that other nodes dial.
func (g *Raft) LocalAddress() raft.ServerAddress { return g.network.LocalAddr() }

// Silence closes Raft's connections. If the disk hangs, so does Raft's own shutdown. Without a transport
// Raft is silent at once, and the others can elect a leader.
func (g *Raft) Silence() {
	_ = g.network.Close()
	g.network.CloseStreams() // Close leaves the streams that carry heartbeats
}

// HastenElection is for a node that starts again. The whole cluster may have been down, so it does not wait a
// heartbeat timeout for a leader. If there is one, the others refuse the pre-vote and nothing changes.
func (g *Raft) HastenElection() {
	if !g.cfg.Life.Pause(2*g.cfg.RTT + rand.N(10*g.cfg.RTT)) { // by chance, so that votes are rarely split
		return
	}
	g.timers.settings.wake() // no timeout is long enough for a follower that has never heard a leader
}

// TakeSnapshot writes a snapshot and removes the log behind it, except for the entries to keep.
func (g *Raft) TakeSnapshot(keep Retention) error {
	if !g.busyWithSnapshot.CompareAndSwap(false, true) {
		return raft.ErrNothingNewToSnapshot // the leader's is being installed
	}
	defer g.busyWithSnapshot.Store(false)
	defer func() {
		_, end := g.ends()
		g.history.snapshot.Store(&mark{index: end.Index, term: end.Term})
	}()
	g.catchUps.setRetention(keep)
	g.timers.settings.change(func(c *raft.Config) { c.TrailingLogs = keep.Trailing })
	return g.raft.Load().Snapshot().Error()
}

// NeverLogged reports whether an error of Raft proves that an entry never entered the log, and whether the
// cause is that Raft was busy. After any other error the entry may be committed, now or later.
func NeverLogged(err error) (certain, busy bool) {
	busy = errors.Is(err, raft.ErrEnqueueTimeout)
	return busy || errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipTransferInProgress), busy
}

// EnqueueLimit is how long Raft may take to accept a proposal. Its main loop accepts within
// microseconds unless the disk hangs.
const EnqueueLimit = 2 * time.Second

// ChangeLimit is how long Raft may take to accept a change of the members. That has no queue, so it may have to
// wait for the longest write that the watchdog allows.
const ChangeLimit = 6 * time.Second
