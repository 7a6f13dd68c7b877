package cluster

import (
	"testing"

	"github.com/hashicorp/raft"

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
