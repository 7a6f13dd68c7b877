package cluster_test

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

// simLog is a log on a disk that hangs while hung holds a channel.
type simLog struct {
	*raft.InmemStore
	net   *simNet
	owner string
	hung  atomic.Pointer[chan struct{}]
	fails atomic.Pointer[raft.LogType] // the next write that begins with such an entry, after a moment
}

// IsMonotonic is true as for the logs of real nodes.
func (l *simLog) IsMonotonic() bool { return true }

// DeleteRange does nothing to an empty log, where InmemStore would lose count. Raft asks for it
// if it got a snapshot from the leader while it was taking its own.
func (l *simLog) DeleteRange(low, high uint64) error {
	if last, err := l.LastIndex(); last == 0 || err != nil {
		return err
	}
	return l.InmemStore.DeleteRange(low, high)
}

func (l *simLog) StoreLogs(entries []*raft.Log) error {
	if until := l.hung.Load(); until != nil {
		<-*until
	}
	if failing := l.fails.Load(); failing != nil && *failing == entries[0].Type {
		l.fails.Store(nil)
		time.Sleep(50 * time.Millisecond)
		return errors.New("the disk is full")
	}
	if invariants := l.net.invariants.Load(); invariants != nil {
		invariants.check(l.owner, l, entries)
	}
	return l.InmemStore.StoreLogs(entries)
}

// logOf returns the log of a node.
func (net *simNet) logOf(name string) *simLog { return net.nodes[name].stores.Log.(*simLog) }

// hang makes the disk of a node hang until the returned function is called.
func (net *simNet) hang(name string) (thaw func()) {
	log := net.logOf(name)
	until := make(chan struct{})
	log.hung.Store(&until)
	return func() {
		log.hung.Store(nil)
		close(until)
	}
}

// simStable is a stable store that can be copied.
type simStable struct {
	mu     sync.Mutex
	values map[string][]byte
}

func (s *simStable) Set(key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[string(key)] = value
	return nil
}

func (s *simStable) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if value, ok := s.values[string(key)]; ok {
		return value, nil
	}
	return nil, errors.New("not found")
}

func (s *simStable) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *simStable) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

// copyData gives a new machine the data of a node that is down and has no snapshot yet.
func (net *simNet) copyData(from, to string) {
	old := net.nodes[from]
	log, identity := raft.NewInmemStore(), *old.identity
	last, _ := old.stores.Log.LastIndex()
	for i := uint64(1); i <= last; i++ {
		var entry raft.Log
		if err := errors.Join(old.stores.Log.GetLog(i, &entry), log.StoreLog(&entry)); err != nil {
			net.t.Fatalf("copy entry %d of %s: %v", i, from, err)
		}
	}
	stable := &simStable{values: maps.Clone(old.stores.Stable.(*simStable).values)}
	net.mu.Lock()
	defer net.mu.Unlock()
	net.names = append(slices.Clone(net.names), to)
	net.nodes[to] = &simNode{
		name: to, free: old.free, identity: &identity,
		stores: &storage.Stores{Log: &simLog{InmemStore: log, net: net, owner: to}, Stable: stable, Snapshots: &simSnapshots{}},
	}
}

// forgetLast removes the machine that copyData has added. It must be down.
func (net *simNet) forgetLast() {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.names = net.names[:len(net.names)-1]
}

// simSnapshots keeps the newest snapshots. One that is being written when the node
// crashes is lost, as it is on a disk.
type simSnapshots struct {
	mu   sync.Mutex
	kept []*simSnapshot // the newest first
	made int
}

type simSnapshot struct {
	bytes.Buffer
	meta raft.SnapshotMeta
	in   *simSnapshots
}

// Create implements raft.SnapshotStore.
func (s *simSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.made++
	return &simSnapshot{in: s, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d-%d", term, index, s.made), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s *simSnapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*raft.SnapshotMeta
	for _, one := range s.kept {
		list = append(list, &one.meta)
	}
	return list, nil
}

// Open implements raft.SnapshotStore.
func (s *simSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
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
func (s *simSnapshot) ID() string { return s.meta.ID }

// Cancel implements raft.SnapshotSink.
func (s *simSnapshot) Cancel() error { return nil }

// Close implements raft.SnapshotSink.
func (s *simSnapshot) Close() error {
	s.in.mu.Lock()
	defer s.in.mu.Unlock()
	s.meta.Size = int64(s.Len())
	s.in.kept = append([]*simSnapshot{s}, s.in.kept...)
	slices.SortStableFunc(s.in.kept, func(a, b *simSnapshot) int {
		return cmp.Or(cmp.Compare(b.meta.Term, a.meta.Term), cmp.Compare(b.meta.Index, a.meta.Index))
	})
	s.in.kept = s.in.kept[:min(2, len(s.in.kept))]
	return nil
}
