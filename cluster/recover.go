package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/records"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/internal/sys/randomid"
	"github.com/fencekv/fencekv/snapshot"
)

// RecoverOptions say which data directory to turn into a new cluster.
type RecoverOptions struct {
	Name     string
	Dir      string
	MinEpoch uint64    // see RestoreOrder
	Wall     time.Time // wall clock now
	Logger   hclog.Logger
	Keys     *keyfile.Keys // open an encrypted directory
}

// Recovery describes the contents of a data directory, and the result of its recovery. If several
// directories are left, recover the one with the highest Term, and among those the highest Index.
type Recovery struct {
	Lost    []string // server IDs of the other members
	Index   uint64   // of the newest log entry
	Term    uint64   // of the newest log entry
	Cluster string   // ID of the new cluster
	Facts   *fsm.Restoration
}

// Recover turns a data directory into a new cluster with this node as its only member. It is for a
// cluster that has lost its majority for good. Unless sure is set, it only returns what it would do.
//
// The node restores its own contents into the new cluster:
//   - The cluster gets a new ID, so that it refuses the lost nodes if they come back with their old
//     log.
//   - The node cannot know which entries at the end of its log were committed, so it applies all of
//     them. Nor can it know what others acknowledged without it. So all tokens and revisions continue
//     above any that may have been issued, and earlier tokens are stale.
//
// If a recovery is interrupted, it must be repeated. Until then the node does not start.
func Recover(o RecoverOptions, sure bool) (r Recovery, err error) {
	if o.MinEpoch > MaxMinEpoch {
		return r, &fsm.InvalidError{Field: "min-epoch", Problem: fmt.Sprintf("is above %d", uint64(MaxMinEpoch))}
	}
	identity, err := readIdentity(o.Dir)
	switch {
	case err != nil:
		return r, fmt.Errorf("read identity: %w", err)
	case identity.Name != o.Name:
		return r, fmt.Errorf("data directory %s belongs to node %q, not %q", o.Dir, identity.Name, o.Name)
	case identity.ClusterID == "":
		return r, fmt.Errorf("data directory %s has never been part of a cluster", o.Dir)
	}
	if err := datadir.CheckOwner(o.Dir); err != nil {
		return r, err
	}
	if err := identity.decrypt(o.Dir, o.Keys); err != nil {
		return r, err
	}
	var fault atomic.Pointer[error]
	stores, err := storage.Open(storage.Config{
		Dir: o.Dir, Logger: o.Logger, Keys: identity.keys, Recovering: true,
		Retain: 1, // nobody must fall back to a snapshot of the lost cluster
	})
	if err != nil {
		return r, err
	}
	stores.OnFault(func(err error) { fault.Store(&err) })
	defer func() {
		if failed := fault.Load(); failed != nil {
			err = errors.Join(*failed, err)
		}
		err = errors.Join(err, stores.Close())
	}()
	was, err := replay(stores)
	if err != nil {
		return r, err
	}
	self, ok := was.server(identity.ServerID())
	if !ok {
		return r, fmt.Errorf("%s is no member of its cluster any more: it was removed", identity.ServerID())
	}
	r = Recovery{Lost: was.others(self.ID), Index: was.Index, Term: was.Term, Cluster: randomid.New()}
	least := epoch.Least(o.Wall, o.MinEpoch)
	if raftfix.IsReplica(self) {
		least = leastAfterReplica(was.state, o.Wall, o.MinEpoch)
	}
	next, facts, err := restoreInto(was, self, r.Cluster, least, o.Wall)
	if err != nil {
		return r, err
	}
	r.Facts = facts
	if !sure {
		return r, nil
	}
	return r, replaceCluster(o.Dir, stores, *identity, r.Cluster, self, next)
}

// lostState is everything in a data directory, whether it was committed or not.
type lostState struct {
	state *fsm.State
	raftfix.StoredEnd
}

func (p lostState) server(id raftfix.ServerID) (raftfix.Server, bool) {
	for _, s := range p.Servers {
		if s.ID == id {
			return s, true
		}
	}
	return raftfix.Server{}, false
}

func (p lostState) others(self raftfix.ServerID) (ids []string) {
	for _, s := range p.Servers {
		if s.ID != self {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// replay applies the newest snapshot and every log entry after it.
func replay(s *storage.Stores) (lostState, error) {
	var broken error
	applier := machine.NewStore(func(err error) { broken = err }, differs)
	defer applier.Close()
	end, err := raftfix.ReadStores(s, applier.Restore, func(entry *raftfix.Log) error {
		applier.Apply(entry)
		return broken
	})
	return lostState{applier.State(), end}, err
}

// restoreInto returns the state of the new cluster. It applies the same commands as a restore on a
// running cluster. This node is the only member, and the cluster clock continues.
func restoreInto(was lostState, self raftfix.Server, cluster string, least uint64, wall time.Time) (*fsm.State, *fsm.Restoration, error) {
	at := fsm.Position{Index: was.Index, Term: was.Term + 1}
	var ops []fsm.Op
	if level := was.state.Level(); level > fsm.Level1 { // not the newest, which would finalize an upgrade
		ops = append(ops, &fsm.Raise{Level: level})
	}
	ops = append(ops, &fsm.FoundCluster{ClusterID: cluster}, &fsm.Configure{Settings: was.state.Settings()})
	if m := was.state.Member(NameOf(self.ID)); m != nil && m.ServerID == string(self.ID) {
		ops = append(ops, &fsm.SetMember{Member: *m})
	}
	upload, owner := "recover-"+cluster, fsm.SocketCaller(os.Geteuid(), NameOf(self.ID))
	ops = append(
		ops, &fsm.Stage{Upload: upload, Data: []byte(upload)}, // in place of the image, which is in memory already
		&fsm.Restore{Upload: upload, Parts: 1, Least: least, Access: true, Image: was.state},
	)
	batch := fsm.New().Begin()
	var d fsm.Decision
	for _, op := range ops {
		at.Index++
		c := fsm.NewCommand(fsm.Request{ID: upload, Author: owner.Principal, Credential: owner.Credential}, op)
		c.Stamp = fsm.Stamp{Term: at.Term, ClockMs: was.state.ClockMs(), WallMs: wall.UnixMilli()}
		if d = batch.Apply(at, c); d.Outcome != fsm.OutcomeApplied {
			return nil, nil, fmt.Errorf("%s is refused: %s", op.Kind(), d.Code)
		}
	}
	// The facts compare the image with an empty store. Report the node's own state instead.
	facts := *d.Restored
	facts.EpochBefore, facts.RevisionBefore, facts.TokenBefore = facts.ImageEpoch, facts.ImageRevision, facts.ImageToken
	facts.FloorBefore, _ = was.state.Floor()
	facts.Added = 0
	counts := was.state.Counts()
	facts.Locks, facts.Waiters = uint64(counts.Locks), uint64(counts.Waiters)
	return batch.State(), &facts, nil
}

// replaceCluster replaces the old cluster with the new one on disk.
func replaceCluster(dir string, s *storage.Stores, identity Identity, cluster string, self raftfix.Server, state *fsm.State) error {
	return records.WhileBanned(s.Stable, func() error {
		// The identity comes first. From then on, no node of the old cluster accepts this one.
		identity.ClusterID = cluster
		if err := writeIdentity(dir, identity); err != nil {
			return fmt.Errorf("record cluster ID: %w", err)
		}
		rivals := records.Rivals{Recovered: true} // its settings still name the lost nodes
		if err := rivals.Save(s.Stable); err != nil {
			return err
		}
		return raftfix.ResetStores(s, self, state.Index(), func(w io.Writer) error { _, err := snapshot.Write(w, state); return err })
	})
}
