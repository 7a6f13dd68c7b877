package cluster_test

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// slowSnapshots take as long to read as those of a large store.
type slowSnapshots struct {
	raft.SnapshotStore
	read time.Duration
}

func (s slowSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	time.Sleep(s.read)
	return s.SnapshotStore.Open(id)
}

// If this fails, a cluster is idle for half a second of each restart, or a follower that
// starts again deposes the leader.
func TestElectionAfterStart(t *testing.T) {
	t.Run("small store", func(t *testing.T) { checkElectionAfterStart(t, 0) })
	t.Run("large store", func(t *testing.T) { checkElectionAfterStart(t, 2*time.Second) })
}

func checkElectionAfterStart(t *testing.T, slowRead time.Duration) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		for i := range 2 * simSnapshotEntries {
			if _, err := w.put(leader, fmt.Sprint(i)); err != nil {
				return false
			}
		}
		time.Sleep(2 * simSnapshotInterval)
		for name, sim := range net.nodes {
			net.crash(name)
			sim.stores.Snapshots = slowSnapshots{sim.stores.Snapshots, slowRead}
		}
		for _, name := range net.names {
			net.start(name)
		}
		time.Sleep(slowRead + 450*time.Millisecond) // less than a heartbeat timeout
		if leader = w.leader(); !net.node(leader).IsLeader() {
			return false // the votes were split
		}

		term := func() uint64 {
			term, _ := net.nodes[leader].stores.Stable.GetUint64([]byte("CurrentTerm"))
			return term
		}
		before := term()
		follower, _ := w.followers(leader)
		net.crash(follower)
		net.SetLink(leader, follower, sim.Link{Lost: true})
		net.start(follower)
		time.Sleep(slowRead + 2*time.Second)
		if term() != before {
			w.t.Errorf("the start of a follower raised the term from %d to %d", before, term())
		}
		return true
	})
}
