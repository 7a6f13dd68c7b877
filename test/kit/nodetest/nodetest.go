// Package nodetest has what the tests of package cluster and of its internal packages share.
package nodetest

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// Await waits until met returns true.
func Await(t *testing.T, what string, met func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !met(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}

// OpenStores opens real stores in dir and closes them after the test. If they report a fault, the
// test fails.
func OpenStores(t *testing.T, dir string) *storage.Stores {
	t.Helper()
	stores, err := storage.Open(storage.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	stores.OnFault(func(err error) { t.Error(err) })
	t.Cleanup(func() {
		if err := stores.Close(); err != nil {
			t.Error(err)
		}
	})
	return stores
}

// Bomb returns an image of a few kilobytes that unpacks to 100 MiB.
func Bomb(t *testing.T) []byte {
	t.Helper()
	b := fsm.NewBuilder(fsm.New().Header())
	for i := range 100 {
		b.AddEntry(fsm.NewEntry(fmt.Sprintf("k%03d", i), 0, fsm.Value{Attributes: &fsm.Attributes{}, Data: make([]byte, fsm.MaxValueBytes), Version: 1}))
	}
	large, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	if _, err := snapshot.Write(&packed, large); err != nil {
		t.Fatal(err)
	}
	return packed.Bytes()
}

// Outsider is the transport.Node behind a port that is not a node's. It only makes calls.
type Outsider struct {
	Cluster string
	Members map[raft.ServerID]raft.ServerAddress
}

// ClusterID implements transport.Node.
func (o *Outsider) ClusterID() string { return o.Cluster }

// Expects implements transport.Node.
func (o *Outsider) Expects(raft.ServerID) bool { return true }

// Expelled implements transport.Node.
func (o *Outsider) Expelled(raft.ServerID) bool { return false }

// AddressOf implements transport.Node.
func (o *Outsider) AddressOf(id raft.ServerID) raft.ServerAddress { return o.Members[id] }

// StartPeer implements transport.Node.
func (o *Outsider) StartPeer(byte, []byte, func([]byte, error)) bool { return false }

// ServePeer implements transport.Node.
func (o *Outsider) ServePeer(context.Context, raft.ServerID, byte, []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// NewKey returns the server ID and the key of a new node.
func NewKey(name string) (raft.ServerID, ed25519.PrivateKey) {
	public, private, _ := ed25519.GenerateKey(nil) // never fails
	return raft.ServerID(name + "-" + transport.InstanceID(public)), private
}

// CallerFunc is a function that implements transport.Caller.
type CallerFunc func(context.Context, raft.ServerID) ([]byte, error)

// Call implements transport.Caller.
func (f CallerFunc) Call(ctx context.Context, id raft.ServerID, _ raft.ServerAddress, _ byte, _ []byte) ([]byte, error) {
	return f(ctx, id)
}

// Close implements transport.Caller.
func (f CallerFunc) Close() error { return nil }

// Start implements transport.Caller.
func (f CallerFunc) Start(id raft.ServerID, _ raft.ServerAddress, _ byte, _ []byte, done transport.Answer) transport.Pending {
	ctx, cancel := context.WithCancelCause(context.Background())
	go func() { done(f(ctx, id)) }()
	return abandonFunc(cancel)
}

type abandonFunc func(error)

func (f abandonFunc) Abandon(reason error) { f(reason) }
