package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
)

// ErrDirInUse means that another process has locked the data directory.
var ErrDirInUse = storage.ErrInUse

const (
	dialLimit = 2 * time.Second  // to connect to another node
	callLimit = 10 * time.Second // for one of Raft's calls to make progress

	replayLimit = 30 * time.Second // see awaitReplay
)

// Start runs a node on its data directory and port. It returns at once. A node without Raft
// state forms or joins its cluster in the background, and is not ready until then. If the
// node ends by itself, it closes Done.
//
// A directory that is not fit to vote (damaged, half wiped, another node's) is an error that
// says what to do.
func Start(cfg Config) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Backups.validate(); err != nil {
		return nil, fmt.Errorf("cluster config: %w", err)
	}
	if err := cfg.openParts(); err != nil {
		return nil, errors.Join(err, cfg.closeParts())
	}
	form, err := planFormation(cfg)
	if err != nil {
		return nil, errors.Join(err, cfg.closeParts())
	}
	n := newNode(cfg)
	cfg.Stores.OnFault(n.fail)
	n.reader.startRounds()
	cfg.Port.Serve(peerService{n})
	go n.life.endCalls()
	n.life.run(func() { n.begin(form) })
	return n, nil
}

// begin makes the node part of a cluster, and then starts Raft and the node's regular duties.
func (n *Node) begin(form func(*formation) error) {
	stored := lastCommand(n.cfg.Stores.Log)
	err := form(n.formation)
	if errors.Is(err, errStopping) {
		return
	}
	began := time.Now()
	if err == nil {
		err = n.startRaft()
	}
	if err != nil {
		n.fail(err)
		return
	}
	n.life.run(func() { n.life.untilDown(n.proposer.run) })
	n.life.run(n.leader.run)
	n.life.run(n.commits.run)
	n.life.run(n.announcer.run)
	n.life.run(n.finder.run)
	n.life.run(n.voterURLs.run)
	n.life.run(func() { n.clock.run(n.life) })
	n.life.run(n.snapshotter.watchLog)
	n.life.run(func() {
		if time.Since(began) >= n.cfg.heartbeat() {
			n.hastenElection()
		}
		n.awaitReplay(stored)
		if n.life.ctx.Err() != nil {
			return
		}
		// Any earlier, backups and snapshots would slow the start down, and save an old state.
		if n.backups != nil {
			n.life.run(func() { n.backups.run(n.life.ctx) })
		}
		n.snapshotter.run()
	})
	if n.cfg.StorageLow > 0 {
		n.life.run(n.disk.run)
	}
}

// hastenElection is for a node that has spent a whole heartbeat timeout reading its snapshot. A
// leader would have called meanwhile, so the node does not wait that long a second time. If there is
// a leader after all, the others refuse the pre-vote and nothing changes.
func (n *Node) hastenElection() {
	if !n.life.pause(2*n.cfg.RTT + rand.N(10*n.cfg.RTT)) { // by chance, so that votes are rarely split
		return
	}
	n.tuning.checkLeaderNow()
}

// lastCommand returns the index of the newest command in log, or 0. Raft's own entries don't count,
// because they don't move the index of the state. Raft reports the errors.
func lastCommand(log raft.LogStore) uint64 {
	var entry raft.Log
	for index, _ := log.LastIndex(); index > 0 && log.GetLog(index, &entry) == nil; index-- {
		if entry.Type == raft.LogCommand {
			return index
		}
	}
	return 0
}

// awaitReplay ends the start when the node has applied its stored log, which ends at last. That may
// never happen, for example without a leader, so it does not wait longer than replayLimit.
func (n *Node) awaitReplay(last uint64) {
	applied, stop := n.store.applied(last)
	defer stop()
	select {
	case <-applied:
	case <-time.After(replayLimit):
	case <-n.life.ctx.Done():
	}
	n.cfg.Stores.EndReplay()
	if n.cfg.OnReplayed != nil {
		n.cfg.OnReplayed()
	}
}

// startRaft starts Raft on the node's stores. Raft reads its state from there.
func (n *Node) startRaft() error {
	if err := n.peers.open(n.transport.LocalAddr()); err != nil {
		return err
	}
	watch := n.cfg.Stores.Watch
	machine := measuredStore{watchedStore{n.store, watch}, n.members, n.metrics}
	entries := measuredLog{n.cfg.Stores.Log, n.metrics.logWrites, n.writes}
	calls := make(chan raft.RPC)
	beats := &heartbeats{
		members: n.members, tuning: n.tuning, timeout: n.cfg.heartbeat(), down: n.life.down,
		loop: calls, answered: make(chan *raft.AppendEntriesRequest, 1),
	}
	checked := checkedTransport{
		NetworkTransport: n.transport, entries: n.cfg.Stores.Log, members: n.members, peers: n.peers,
		down: n.life.down, watch: watch, log: n.log, calls: calls, heartbeat: beats.receive,
		slot: &n.snapshotter.slot, installed: new(atomic.Uint64),
		checkFork: forkCheck{n.cfg.Stores, n.store, n.members, n.fail}.check,
	}
	over := leaderTransport{measuredTransport{checked, n.metrics.lag}, n.transfers, n.commits, n.continuity, n.cfg.heartbeat(), nil}
	over.early = newHeadStart(n.members, over.sendEntries, n.life.down)
	stable := &atomicVotes{StableStore: n.cfg.Stores.Stable}
	log := truncatedLog{configLog{headStartLog{entries, over.early}, n.members, n.fail}, &n.store.backlog, n.cfg.Stores.SegmentBytes}
	r, err := raft.NewRaft(n.cfg.raftConfig(), machine, log, stable, n.cfg.Stores.Snapshots, over)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		n.metrics.observeRaft(o)
		switch seen := o.Data.(type) {
		case raft.RaftState:
			// Nobody could see this by asking for Raft's state, which may say Shutdown only
			// for a moment.
			if seen == raft.Shutdown {
				close(n.life.down)
			}
		case raft.LeaderObservation:
			n.succession.update(o.Raft)
		}
		return false
	}))
	n.members.raft.Store(r)
	go checked.deliver()
	go beats.run()
	go (&takeover{
		life: n.life, members: n.members, peers: n.peers, port: n.cfg.Port, transport: over,
		rtt: n.cfg.RTT, limit: n.cfg.heartbeat(), log: n.log,
	}).run()
	if watch != nil {
		// Not one of the node's tasks: Close waits for those before it stops Raft. Only that
		// ends a question that Raft does not answer.
		go watchMainLoop(r, watch, n.life)
	}
	if n.cfg.Replica && lists(n.members.voters(), n.members.self) {
		n.log.Warn("this node is a voter: --role replica only counts when a node joins")
	}
	n.log.Info("raft started", "server", n.members.self, "cluster", n.ClusterID())
	return nil
}

// Close stops the node in good order:
//
//  1. It transfers leadership, so that the others need not wait for an election.
//  2. It answers all calls under way, for which Raft must still run.
//  3. It stops Raft, and then closes the port and the stores.
//
// No step takes longer than ctx. If one does not finish, the stores stay open, because something
// may still be using them on a disk that hangs.
func (n *Node) Close(ctx context.Context) error {
	n.HandOver()
	n.leader.end()
	n.life.stop()
	err := waitFor(ctx, func() error { n.life.tasks.Wait(); return nil })
	if r := n.members.raft.Load(); r != nil {
		err = errors.Join(err, waitFor(ctx, func() error { return r.Shutdown().Error() }))
	}
	n.fail(nil)
	if err = errors.Join(err, n.peers.caller.Close(), waitFor(ctx, n.cfg.Port.Close)); err != nil {
		return err
	}
	return waitFor(ctx, n.cfg.Stores.Close)
}

// fail stops the node because of a fault with which it cannot continue: damaged bytes, a disk that
// hangs, an entry it cannot read, its removal from the cluster. The first reason counts.
func (n *Node) fail(err error) {
	first := false
	n.failOnce.Do(func() {
		first = true
		n.err = err
		n.members.stopLeading()
		n.life.stop()
		// If the disk hangs, so does Raft's own shutdown. Without a transport Raft is silent
		// at once, and the others can elect a leader.
		_ = n.transport.Close()
		n.transport.CloseStreams() // Close leaves the streams that carry heartbeats
		close(n.life.done)
	})
	// The log comes last: if it cannot be written, the others must not wait for it.
	if first && err != nil {
		n.log.Error("node stops", "reason", err)
	}
}

// Done is closed when the node has stopped by itself or was closed. Err says why.
func (n *Node) Done() <-chan struct{} { return n.life.done }

// Err returns why the node stopped by itself. It is nil while the node runs, and after Close.
func (n *Node) Err() error {
	select {
	case <-n.life.done:
		return n.err
	default:
		return nil
	}
}

// openParts opens the data directory and the port, unless they are given.
func (c *Config) openParts() (err error) {
	if c.Identity == nil {
		if c.Identity, err = LoadOrCreateIdentity(c.Dir, c.Name); err != nil {
			return fmt.Errorf("identity: %w", err)
		}
	}
	if c.Stores == nil {
		if c.Stores, err = storage.Open(storage.Config{Dir: c.Dir, Logger: c.Logger.Named("stores")}); err != nil {
			return err
		}
		// The lock of the stores says that no other process is using these files.
		if err := removeIncoming(c.Dir); err != nil {
			return err
		}
	}
	if c.Port == nil {
		c.Port, err = transport.Listen(transport.Config{
			Bind: c.RaftBind, Advertise: c.RaftAdvertise, Logger: c.Logger.Named("port"),
			Self: c.Identity.ServerID(), Key: c.Identity.PrivateKey(), Issued: c.Issued,
		})
	}
	return err
}

func (c *Config) closeParts() (err error) {
	if c.Port != nil {
		err = c.Port.Close()
	}
	if c.Stores != nil {
		err = errors.Join(err, c.Stores.Close())
	}
	return err
}

// removeIncoming removes images of restores that were not complete when the process died.
func removeIncoming(dir string) error {
	left, err := filepath.Glob(filepath.Join(dir, imagePattern))
	for _, path := range left {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}
