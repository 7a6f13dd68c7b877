// Package migrate converts a data directory of release 0.1.0, whose data format is 1.
//
// A log must be applied by the rules that wrote it, and only the old binary has those. So the old
// binary runs on a copy of the directory, as the only member of its cluster, and saves a backup.
// Package format1 converts that, and the result is the first snapshot of a new cluster.
//
// Unlike a recovery, a migration keeps the locks and their tokens. That is right only if the
// directory has every acknowledged write, so the operator has to choose the one with the newest log.
package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/sys/randomid"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// Options say which data directory to convert.
type Options struct {
	Name      string
	Dir       string
	OldBinary string // a path, or a name to look up in PATH
	MaxSize   int64  // size limit of the new store, which is raised if the contents need more
	Commit    bool   // replace the data; otherwise Run only finds out what the result would be
}

// Result describes a data directory and its conversion. Of several directories, the one with the
// highest Term has the newest log, and among those the one with the highest Index.
type Result struct {
	Term, Index uint64   // of the newest log entry
	Others      []string // names of the other members
	Cluster     string   // ID of the new cluster
	Counts      fsm.Counts
	MaxSize     int64
	Waiters     int64    // acquires that were waiting, and were dropped
	Foreign     []string // keys whose tokens came from another issuer
}

// ErrCurrent means that the data directory needs no migration.
var ErrCurrent = errors.New("the data directory already has the current format")

// workDir is where Run keeps its copy, inside the data directory. The next Run removes what a crash
// has left there.
const workDir = "migrate.tmp"

// Run converts a data directory. The node must be stopped. The old data is only read, and in the end
// moved to datadir.Original. After a crash the directory has the old data or the new, see datadir.
func Run(ctx context.Context, o Options) (r Result, err error) {
	work := filepath.Join(o.Dir, workDir)
	id, err := readIdentity(o)
	if err != nil {
		return r, err
	}
	if id.Format == datadir.EncryptedFormat {
		return r, ErrCurrent
	}
	if id.Format != 1 {
		return r, finish(o, work)
	}
	lock, err := lockDirectory(o.Dir)
	if err != nil {
		return r, err
	}
	defer lock.Close()
	if err := errors.Join(datadir.CheckUnused(o.Dir), os.RemoveAll(work)); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()

	old := oldNode{binary: o.OldBinary, id: id, dir: filepath.Join(work, "old")}
	if err := old.copyFrom(o.Dir); err != nil {
		return r, fmt.Errorf("copy the data: %w", err)
	}
	end, err := old.findEnd(ctx)
	if err != nil {
		return r, err
	}
	address, err := old.isolate(end)
	if err != nil {
		return r, fmt.Errorf("make the copy a cluster of one: %w", err)
	}
	store, err := old.readStore(ctx)
	if err != nil {
		return r, err
	}
	state, err := newState(store, o.MaxSize, time.Now())
	if err != nil {
		return r, fmt.Errorf("convert the data: %w", err)
	}
	r = Result{
		Term: end.Term, Index: end.Index, Cluster: state.ClusterID(), Counts: state.Counts(),
		MaxSize: state.Settings().MaxSize, Waiters: store.Waiters, Foreign: store.Foreign,
	}
	for _, id := range end.Lost {
		r.Others = append(r.Others, cluster.NameOf(id))
	}
	if !o.Commit {
		return r, nil
	}
	next := filepath.Join(work, "new")
	self, err := cluster.LoadOrCreateIdentity(next, o.Name)
	if err == nil {
		err = writeDirectory(next, self, address, state)
	}
	if err != nil {
		return r, fmt.Errorf("write the new data: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return r, err
	}
	return r, datadir.Replace(o.Dir, next, self.InstanceID)
}

// readIdentity returns the fields that the identities of all formats have. The build that uses the
// format checks the file for damage.
func readIdentity(o Options) (id cluster.Identity, err error) {
	path := filepath.Join(o.Dir, datadir.Identity)
	text, err := os.ReadFile(path)
	switch {
	case err != nil:
		return id, fmt.Errorf("%s is not the data directory of a node: %w", o.Dir, err)
	case json.Unmarshal(text, &id) != nil:
		return id, fmt.Errorf("%s is %w", path, storage.ErrDamaged)
	case id.Name != o.Name:
		return id, fmt.Errorf("data directory %s belongs to node %q, not %q", o.Dir, id.Name, o.Name)
	}
	return id, datadir.CheckOwner(o.Dir)
}

// finish handles a directory that does not have format 1. It may be left from a migration that was
// interrupted near its end, which reading the identity completes.
func finish(o Options, work string) error {
	if _, err := cluster.LoadOrCreateIdentity(o.Dir, o.Name); err != nil {
		return err
	}
	if err := os.RemoveAll(work); err != nil {
		return err
	}
	return ErrCurrent
}

// lockDirectory takes the lock that a node holds while it runs. Closing the file releases it.
func lockDirectory(dir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(dir, datadir.Raft, stableFile), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	locked, err := platform.TryLock(file)
	if err == nil && !locked {
		err = fmt.Errorf("another process uses %s\nStop all nodes of the cluster first", dir)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// newState returns the first state of the new cluster.
func newState(store *format1.Store, maxSize int64, now time.Time) (*fsm.State, error) {
	state, err := store.State()
	if err != nil {
		return nil, err
	}
	h := &store.Header
	h.ClusterID, h.Level = randomid.New(), fsm.KnownLevel()
	h.Settings.MaxSize = max(maxSize, sizeNeeded(state.Counts()))
	// New tokens begin in a later epoch, which follows the clock. So no token is issued twice, even if
	// another node had a newer log, or the same data is migrated again.
	h.Token = epoch.Least(now, h.Token/fsm.EpochSize)
	h.Epoch = max(h.Epoch, h.Token/fsm.EpochSize)
	return store.State()
}

// sizeNeeded returns a size limit that leaves room for writes. Deleted keys and request records may
// each take an eighth of the limit. The store would drop those that take more.
func sizeNeeded(c fsm.Counts) int64 { return 2 * max(c.Bytes, 8*c.DeletedBytes, 8*c.RequestBytes) }

// writeDirectory makes dir the data directory of a cluster of one that begins with state.
func writeDirectory(dir string, id *cluster.Identity, address raft.ServerAddress, state *fsm.State) (err error) {
	if err := id.SetClusterID(dir, state.ClusterID()); err != nil {
		return err
	}
	stores, err := storage.Open(storage.Config{Dir: dir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stores.Close()) }()
	const term = 1
	if err := stores.Stable.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	_, transport := raft.NewInmemTransport(address) // only encodes the address
	sink, err := stores.Snapshots.Create(raft.SnapshotVersionMax, state.Index(), term, alone(*id, address), state.Index(), transport)
	if err != nil {
		return err
	}
	if _, err := snapshot.Write(sink, state); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// alone returns the configuration of a cluster with one member.
func alone(id cluster.Identity, address raft.ServerAddress) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id.ServerID(), Address: address}}}
}
