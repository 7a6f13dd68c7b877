package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// startAlone starts a cluster of one node, with its log in memory.
func startAlone(t *testing.T, log raft.LogStore, set func(*Config)) *Node {
	t.Helper()
	cfg := Config{
		Name: "n1", HTTPAddress: "http://n1", RaftBind: "127.0.0.1:0", RTT: time.Millisecond,
		Parts: Parts{
			Identity: NewIdentity("n1"),
			Stores:   &storage.Stores{Log: log, Stable: emptyStable{raft.NewInmemStore()}, Snapshots: raft.NewInmemSnapshotStore()},
		},
	}
	set(&cfg)
	n, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// emptyStable returns the same error for a missing key as the store of a real node.
type emptyStable struct{ *raft.InmemStore }

func (s emptyStable) Get(key []byte) ([]byte, error) {
	if v, err := s.InmemStore.Get(key); err == nil {
		return v, nil
	}
	return nil, nil
}
