package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/discovery"
	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/measure"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/records"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/durable"
)

// ErrDirInUse means that another process has locked the data directory.
var ErrDirInUse = storage.ErrInUse

const (
	dialLimit   = 2 * time.Second  // to connect to another node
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
	if cfg.Identity.ClusterID == "" {
		if err := cfg.Backups.checkDir(); err != nil {
			return nil, errors.Join(fmt.Errorf("cluster config: %w", err), cfg.closeParts())
		}
	}
	form, err := planFormation(cfg)
	if err != nil {
		return nil, errors.Join(err, cfg.closeParts())
	}
	n := newNode(cfg)
	cfg.Stores.OnFault(n.fail)
	n.reader.startRounds()
	cfg.Port.Serve(peerService{n})
	go n.life.EndCalls()
	n.life.Run(func() { n.begin(form) })
	return n, nil
}

// begin makes the node part of a cluster, and then starts Raft and the node's regular duties.
func (n *Node) begin(form func(*formation) error) {
	stored := raftfix.LastCommand(n.cfg.Stores.Log)
	err := form(n.formation)
	if errors.Is(err, lifetime.ErrStopping) {
		return
	}
	if err == nil {
		err = n.announcer.CheckNoOriginal()
	}
	if err == nil {
		err = n.rivals.Open()
	}
	if err == nil {
		err = n.startRaft()
	}
	if err != nil {
		n.fail(err)
		return
	}
	hasRunBefore := stored > 0 || n.store.Head.Load().Index > 0 // a snapshot may have no log behind it
	n.life.Run(func() { n.life.UntilDown(n.proposer.run) })
	n.life.Run(n.leader.run)
	n.life.Run(n.commits.Run)
	n.life.Run(n.announcer.Run)
	n.life.Run(n.finder.Run)
	n.life.Run(n.rivals.Run)
	n.life.Run(n.rivals.WatchMembers)
	n.life.Run(n.voterURLs.Run)
	names := &discovery.Names{Life: n.life, Members: n.members, Peers: n.peers, LookUp: n.cfg.Port.LookUp, Log: n.log, Troubles: n.troubles}
	n.life.Run(names.Run)
	n.life.Run(func() { n.clock.run(n.life) })
	n.life.Run(n.clocks.Run)
	n.life.Run(n.members.WatchLog)
	n.life.Run(func() {
		if hasRunBefore {
			n.members.HastenElection()
		}
		n.awaitReplay(stored)
		if n.life.Ctx.Err() != nil {
			return
		}
		// Any earlier, backups and snapshots would slow the start down, and save an old state.
		if n.backups != nil {
			n.life.Run(func() { n.backups.run(n.life.Ctx) })
		}
		n.snapshotter.Run()
	})
	n.life.Run(n.disk.run)
}

// awaitReplay ends the start when the node has applied its stored log, which ends at last. That may
// never happen, for example without a leader, so it does not wait longer than replayLimit.
func (n *Node) awaitReplay(last uint64) {
	applied, stop := n.store.Applied(last)
	defer stop()
	select {
	case <-applied:
	case <-time.After(replayLimit):
	case <-n.life.Ctx.Done():
	}
	n.cfg.Stores.EndReplay()
	if n.cfg.OnReplayed != nil {
		n.cfg.OnReplayed()
	}
}

// startRaft starts Raft, and connects it with the owners.
func (n *Node) startRaft() error {
	if err := n.peers.Open(n.members.LocalAddress()); err != nil {
		return err
	}
	err := n.members.Start(raftfix.Hooks{
		Machine: measure.Store{Store: n.store, Watch: n.cfg.Stores.Watch, Members: n.members, Metrics: n.metrics},
		Address: n.peers.Address, AddressOf: n.peers.AddressOf, LastApplied: n.store.LastApplied.Load,
		Transfers: n.transfers, Fail: n.fail, Forked: n.forked, OnElsewhere: n.announcer.CheckMove,
		OnState: n.metrics.NoteState, OnVote: n.continuity.NoteVote, OnStored: n.metrics.Lag.NoteStored,
		OnLeader: func(r raftfix.Handle, known bool) {
			if known {
				n.metrics.NoteLeader(r.CurrentTerm())
			}
			n.succession.update(r)
		},
		OnWrite: func(took time.Duration) {
			n.metrics.LogWrites.Observe(took.Seconds())
			n.writes.add(took)
		},
		OnRefused:  n.disk.own.noteRefusal,
		OnTruncate: func(wasted int64) { n.store.Backlog.Written.Add(wasted) },
	})
	if err != nil {
		return err
	}
	if n.cfg.Replica && raftfix.Lists(n.members.Voters(), n.members.Self) {
		n.log.Warn("this node is a voter: --role replica only counts when a node joins")
	}
	n.log.Info("raft started", "server", n.members.Self, "cluster", n.ClusterID())
	return nil
}

// forked ends the node for good, because the leader's entry at index contradicts its own.
func (n *Node) forked(index uint64) error {
	found := records.Ban{Cause: records.Forked, ClusterID: n.ClusterID(), Index: index}
	n.fail(found.Impose(n.cfg.Stores.Stable))
	return found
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
	n.life.Stop()
	err := n.life.AwaitTasks(ctx)
	if r := n.members.Running(); r != nil {
		down := r.Shutdown()
		n.members.Silence() // Raft waits for its calls, and a slow member may take any time
		err = errors.Join(err, lifetime.WaitFor(ctx, down.Error))
	}
	n.fail(nil)
	if err = errors.Join(err, n.peers.Caller.Close(), lifetime.WaitFor(ctx, n.cfg.Port.Close)); err != nil {
		return err
	}
	return lifetime.WaitFor(ctx, func() error {
		n.store.Close()
		return n.cfg.Stores.Close()
	})
}

// fail stops the node because of a fault with which it cannot continue: damaged bytes, a disk that
// hangs, an entry it cannot read, its removal from the cluster. The first reason counts.
func (n *Node) fail(err error) {
	first := false
	n.failOnce.Do(func() {
		first = true
		n.err = err
		n.members.StopLeading()
		n.life.Stop()
		n.members.Silence()
		close(n.life.Done)
	})
	// The log comes last: if it cannot be written, the others must not wait for it.
	if first && err != nil {
		n.log.Error("node stops", "reason", err)
	}
}

// Done is closed when the node has stopped by itself or was closed. Err says why.
func (n *Node) Done() <-chan struct{} { return n.life.Done }

// Err returns why the node stopped by itself. It is nil while the node runs, and after Close.
func (n *Node) Err() error {
	select {
	case <-n.life.Done:
		return n.err
	default:
		return nil
	}
}

// openParts opens the data directory and the port, unless they are given.
func (c *Config) openParts() (err error) {
	isNew := c.Keys != nil && datadir.Summarize(c.Dir).ClusterID == "" // a member starts even if its backups hang
	if err := checkKeyApart(c.Keys, "backup", c.Backups.Dir, isNew); err != nil {
		return err
	}
	if c.Identity == nil {
		if c.Identity, err = OpenIdentity(c.Dir, c.Name, c.Keys); err != nil {
			return fmt.Errorf("identity: %w", err)
		}
	}
	if c.Stores == nil {
		c.Stores, err = storage.Open(storage.Config{Dir: c.Dir, Logger: c.Logger.Named("stores"), Keys: c.Identity.keys, StorageLow: c.StorageLow})
		if err != nil {
			return err
		}
		if err := c.checkStored(); err != nil {
			return err
		}
		// The lock of the stores says that no other process is using these files.
		if err := removeUnfinished(c.Dir); err != nil {
			return err
		}
		if err := c.rotateKey(); err != nil {
			return fmt.Errorf("rotate the key of the data directory: %w", err)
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

func (c *Config) checkStored() error {
	if c.CheckStored == nil || c.Identity.ClusterID == "" {
		return nil
	}
	stored, err := replay(c.Stores)
	if err != nil {
		return nil // there is no state yet, or the start explains the damage
	}
	return c.CheckStored(stored.state)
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

// removeUnfinished removes files that were not complete when the process died: images of restores, and copies of
// the identity, which a former key may open.
func removeUnfinished(dir string) error {
	left, err := fs.Glob(os.DirFS(dir), imagePattern)
	err = errors.Join(err, durable.RemoveUnfinished(dir, func(name string) bool { return name == identityFile }))
	for _, name := range left {
		err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
	}
	return err
}
