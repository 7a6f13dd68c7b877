package cluster

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a node never catches up after its disk was full between the removal of conflicting
// entries and the write of the new ones.
func TestShortenedLogIsNoticed(t *testing.T) {
	log := raft.NewInmemStore()
	n := startAlone(t, log, func(*Config) {})
	defer n.Close(t.Context())
	nodetest.Await(t, "the node to announce itself", func() bool { return n.store.Head.Load().Member("n1") != nil })
	nodetest.Await(t, "the node to miss its last entry", func() bool {
		last := n.members.Running().(*raft.Raft).AppliedIndex()
		return log.DeleteRange(last, last) == nil && n.members.RemovedEntry() == last
	})
}

// deletedSnapshots lists no snapshot, as if each was deleted at once.
type deletedSnapshots struct{ raft.SnapshotStore }

func (deletedSnapshots) List() ([]*raft.SnapshotMeta, error) { return nil, nil }

// If this fails, a node exits with the last copy of the data, because somebody deletes its snapshot while its log is empty.
func TestLostSnapshotIsNoShortenedLog(t *testing.T) {
	log := raft.NewInmemStore()
	n := startAlone(t, log, func(cfg *Config) { cfg.Stores.Snapshots = deletedSnapshots{cfg.Stores.Snapshots} })
	defer n.Close(t.Context())
	nodetest.Await(t, "the node to announce itself", func() bool { return n.store.Head.Load().Member("n1") != nil })
	nodetest.Await(t, "an empty log", func() bool {
		err := n.members.TakeSnapshot(raftfix.Retention{})
		last, _ := log.LastIndex()
		return err == nil && last == 0
	})
	if missed := n.members.RemovedEntry(); missed != 0 {
		t.Errorf("the node misses entry %d", missed)
	}
}
