package sim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// NewStores returns empty stores, whose log is a *Log. They survive a crash, like disks on which every
// write was synced.
func NewStores() *storage.Stores {
	log := &Log{InmemStore: raft.NewInmemStore()}
	return &storage.Stores{Log: log, Stable: &stable{values: map[string][]byte{}, disk: log}, Snapshots: &snapshots{}, CheckSpace: log.checkSpace}
}

// CopyStores copies the stores of a node that is down.
func CopyStores(old *storage.Stores) (*storage.Stores, error) {
	stores := NewStores()
	first, _ := old.Log.FirstIndex()
	last, _ := old.Log.LastIndex()
	for i := max(first, 1); i <= last; i++ {
		var entry raft.Log
		if err := errors.Join(old.Log.GetLog(i, &entry), stores.Log.StoreLog(&entry)); err != nil {
			return nil, fmt.Errorf("copy entry %d: %w", i, err)
		}
	}
	stores.Stable.(*stable).values = maps.Clone(old.Stable.(*stable).values)
	kept := old.Snapshots.(*snapshots)
	stores.Snapshots = &snapshots{kept: slices.Clone(kept.kept), made: kept.made}
	return stores, nil
}

// Log is a log on a disk that hangs while hung holds a channel.
type Log struct {
	*raft.InmemStore
	check atomic.Pointer[func([]*raft.Log, raft.LogStore)]
	hung  atomic.Pointer[chan struct{}]
	fails atomic.Pointer[raft.LogType] // the next write that begins with such an entry, after a moment
	syncs atomic.Int64                 // how long one takes
	left  atomic.Pointer[atomic.Int64] // bytes that still fit; nil unless the disk is full
}

var errFull = errors.New("the disk is full")

// Fill fills the disk, except for so many bytes at the end of the log's file. Small appends fit there and use
// them up, and larger ones fail.
func (l *Log) Fill(left int) {
	bytes := new(atomic.Int64)
	bytes.Store(int64(left))
	l.left.Store(bytes)
}

// Empty ends a Fill.
func (l *Log) Empty() { l.left.Store(nil) }

func (l *Log) checkSpace() error {
	if l.left.Load() != nil {
		return errFull
	}
	return nil
}

// useSpace takes the space for entries, if they fit.
func (l *Log) useSpace(entries []*raft.Log) error {
	left := l.left.Load()
	if left == nil {
		return nil
	}
	var size int64
	for _, entry := range entries {
		size += int64(len(entry.Data))
	}
	if size > left.Load() {
		return errFull
	}
	left.Add(-size)
	return nil
}

// SetSync says how long the disk needs for a sync. A write to the log has one, and one of a term or a vote two.
func (l *Log) SetSync(d time.Duration) { l.syncs.Store(int64(d)) }

func (l *Log) sync() { time.Sleep(time.Duration(l.syncs.Load())) }

// IsMonotonic is true as for the logs of real nodes.
func (l *Log) IsMonotonic() bool { return true }

// DeleteRange does nothing to an empty log, where InmemStore would lose count. Raft asks for it
// if it got a snapshot from the leader while it was taking its own.
func (l *Log) DeleteRange(low, high uint64) error {
	if last, err := l.LastIndex(); last == 0 || err != nil {
		return err
	}
	return l.InmemStore.DeleteRange(low, high)
}

// StoreLogs implements raft.LogStore.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	if until := l.hung.Load(); until != nil {
		<-*until
	}
	if failing := l.fails.Load(); failing != nil && *failing == entries[0].Type {
		l.fails.Store(nil)
		time.Sleep(50 * time.Millisecond)
		return errFull
	}
	if err := l.useSpace(entries); err != nil {
		return err
	}
	l.sync()
	if check := l.check.Load(); check != nil {
		(*check)(entries, l)
	}
	return l.InmemStore.StoreLogs(entries)
}

// Check has the log call check with all entries that it is about to append.
func (l *Log) Check(check func([]*raft.Log, raft.LogStore)) { l.check.Store(&check) }

// Tap calls f with each entry that is written, in place of the function of Check. The command is nil for Raft's own.
func (l *Log) Tap(f func(index, term uint64, command []byte)) {
	l.Check(func(entries []*raft.Log, _ raft.LogStore) {
		for _, e := range entries {
			var command []byte
			if e.Type == raft.LogCommand {
				command = append(command, e.Data...)
			}
			f(e.Index, e.Term, command)
		}
	})
}

// FailNext fails the next write that begins with an entry of this type. Nil ends that.
func (l *Log) FailNext(first *raft.LogType) { l.fails.Store(first) }

// Hang makes the disk hang until the returned function is called.
func (l *Log) Hang() (thaw func()) {
	until := make(chan struct{})
	l.hung.Store(&until)
	return func() {
		l.hung.Store(nil)
		close(until)
	}
}

// stable is a stable store that can be copied.
type stable struct {
	mu     sync.Mutex
	values map[string][]byte
	disk   *Log
}

func (s *stable) Set(key, value []byte) error {
	// The node holds a mutex while it saves its own records, and simulated time stands still if somebody waits for one.
	if !bytes.HasPrefix(key, []byte("fencekv/")) {
		s.disk.sync()
		s.disk.sync()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[string(key)] = value
	return nil
}

func (s *stable) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if value, ok := s.values[string(key)]; ok {
		return value, nil
	}
	return nil, errors.New("not found")
}

func (s *stable) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *stable) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

// snapshots keeps the newest snapshots. One that is being written when the node
// crashes is lost, as it is on a disk.
type snapshots struct {
	mu   sync.Mutex
	kept []*snapshot // the newest first
	made int
}

type snapshot struct {
	bytes.Buffer
	meta raft.SnapshotMeta
	in   *snapshots
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.made++
	return &snapshot{in: s, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d-%d", term, index, s.made), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*raft.SnapshotMeta
	for _, one := range s.kept {
		list = append(list, &one.meta)
	}
	return list, nil
}

// Open implements raft.SnapshotStore.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.kept {
		if one.meta.ID == id {
			return &one.meta, io.NopCloser(bytes.NewReader(one.Bytes())), nil
		}
	}
	return nil, nil, fmt.Errorf("no snapshot %s", id)
}

// ID implements raft.SnapshotSink.
func (s *snapshot) ID() string { return s.meta.ID }

// Cancel implements raft.SnapshotSink.
func (s *snapshot) Cancel() error { return nil }

// Close implements raft.SnapshotSink.
func (s *snapshot) Close() error {
	s.in.mu.Lock()
	defer s.in.mu.Unlock()
	s.meta.Size = int64(s.Len())
	s.in.kept = append([]*snapshot{s}, s.in.kept...)
	slices.SortStableFunc(s.in.kept, func(a, b *snapshot) int {
		return cmp.Or(cmp.Compare(b.meta.Term, a.meta.Term), cmp.Compare(b.meta.Index, a.meta.Index))
	})
	s.in.kept = s.in.kept[:min(2, len(s.in.kept))]
	return nil
}
