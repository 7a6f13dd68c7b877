package cluster_test

import (
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
)

// If the log behind the newest snapshot grows too long, restarts are slow. If snapshots are too
// frequent, they cost more than the writes.
func TestSnapshotIsTakenWhenTheLogBehindItIsLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newSimNet(t, 1, "n1")
		defer net.close()
		w := newSimWorld(t, net)
		w.awaitLeader("")
		newest := func() uint64 {
			time.Sleep(3 * simSnapshotInterval)
			metas, err := net.nodes["n1"].stores.Snapshots.List()
			if err != nil {
				t.Fatal(err)
			}
			if len(metas) == 0 {
				return 0
			}
			return metas[0].Index
		}
		index := func() uint64 { state, _ := net.node("n1").Stale(); return state.Index() }
		write := func() {
			if _, err := w.put("n1", fmt.Sprint("r", index())); err != nil {
				t.Fatal(err)
			}
		}

		for index() < simSnapshotEntries/2 {
			write()
		}
		if at := newest(); at != 0 {
			t.Fatalf("snapshot at %d, though only %d entries came", at, index())
		}
		for index() < simSnapshotEntries*3/2 {
			write()
		}
		first := newest()
		if first < simSnapshotEntries {
			t.Fatalf("newest snapshot is at %d after %d entries", first, index())
		}
		for index() < first+simSnapshotEntries/2 {
			write()
		}
		if at := newest(); at != first {
			t.Fatalf("snapshot at %d, only %d entries after that at %d", at, at-first, first)
		}
		time.Sleep(time.Hour)
		if at := newest(); at <= first {
			t.Fatalf("no snapshot for an hour, with %d entries behind the newest", index()-first)
		}
	})
}

// failingSnapshots can't be written while full is set.
type failingSnapshots struct {
	raft.SnapshotStore
	full *atomic.Bool
}

func (s failingSnapshots) Create(version raft.SnapshotVersion, index, term uint64, servers raft.Configuration, serversIndex uint64,
	transport raft.Transport,
) (raft.SnapshotSink, error) {
	if s.full.Load() {
		return nil, syscall.ENOSPC
	}
	return s.SnapshotStore.Create(version, index, term, servers, serversIndex, transport)
}

// If this fails, a node writes one failing snapshot after the other, its alert comes and goes, or it gives up for good.
func TestFailedSnapshotsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newSimNet(t, 1, "n1")
		defer net.close()
		w := newSimWorld(t, net)
		w.awaitLeader("")
		net.crash("n1")
		var full atomic.Bool
		full.Store(true)
		machine := net.nodes["n1"]
		machine.interval, machine.stores.Snapshots = time.Second, failingSnapshots{machine.stores.Snapshots, &full}
		net.start("n1")
		w.awaitLeader("")
		for i := range 2 * simSnapshotEntries {
			if _, err := w.put("n1", fmt.Sprint("r", i)); err != nil {
				t.Fatal(err)
			}
		}
		for second := range 300 {
			time.Sleep(time.Second)
			if !net.hasTrouble("n1", trouble.Snapshot) {
				t.Fatalf("no trouble is reported after %d s", second+1)
			}
		}
		if failures := net.node("n1").Status().SnapshotFailures; failures < 5 || failures > 12 {
			t.Errorf("%d snapshots have failed in five minutes", failures)
		}
		full.Store(false)
		time.Sleep(62 * time.Second)
		if taken, _ := machine.stores.Snapshots.List(); len(taken) == 0 || net.hasTrouble("n1", trouble.Snapshot) {
			t.Errorf("a minute after there is space again: %d snapshots, and the troubles %v", len(taken), net.node("n1").Troubles().Current())
		}
	})
}

// countedSnapshots take a second each. They note the index of each one.
type countedSnapshots struct {
	raft.SnapshotStore
	count, newest *atomic.Uint64
}

func (s countedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, servers raft.Configuration, serversIndex uint64,
	transport raft.Transport,
) (raft.SnapshotSink, error) {
	time.Sleep(time.Second)
	s.count.Add(1)
	s.newest.Store(index)
	return s.SnapshotStore.Create(version, index, term, servers, serversIndex, transport)
}

// If this fails, a busy node has a long log to apply when it restarts, or spends its time on snapshots.
func TestSnapshotsKeepTheNextStartShort(t *testing.T) {
	const valueSize = 8 << 10
	type load struct{ perSecond, seconds int }
	for name, c := range map[string]struct {
		loads         []load
		mostBehind    uint64 // MiB of log at any time of the last load
		mostSnapshots uint64 // during that load
	}{
		"a few writes":           {[]load{{1, 300}}, 3, 0},
		"slow writes":            {[]load{{20, 200}}, 13, 4},
		"busy":                   {[]load{{120, 100}}, 32, 100 / 20},
		"slow writes, then busy": {[]load{{20, 80}, {120, 60}}, 32, 1 + 60/20},
		"soon after a burst":     {[]load{{20, 80}, {1000, 5}, {20, 15}, {20, 20}}, 13, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newSimNet(t, 1, "n1")
				defer net.close()
				w := newSimWorld(t, net)
				w.awaitLeader("")
				net.crash("n1")
				var count, newest atomic.Uint64
				machine := net.nodes["n1"]
				machine.interval, machine.entries = time.Second, cluster.DefaultConfig().SnapshotEntries
				machine.stores.Snapshots = countedSnapshots{machine.stores.Snapshots, &count, &newest}
				net.start("n1")
				w.awaitLeader("")
				var behind uint64
				for _, l := range c.loads {
					behind = 0
					count.Store(0)
					tick := time.Tick(time.Second / time.Duration(l.perSecond))
					for range l.perSecond * l.seconds {
						<-tick
						request := fsm.Request{ID: fmt.Sprint("r", w.probes.Add(1))}
						if _, err := net.node("n1").Propose(t.Context(), time.Minute, fsm.NewCommand(request, &fsm.Put{Key: "k", Value: make([]byte, valueSize)})); err != nil {
							t.Fatal(err)
						}
						state, _ := net.node("n1").Stale()
						behind = max(behind, (state.Index()-newest.Load())*valueSize>>20)
					}
				}
				if behind > c.mostBehind {
					t.Errorf("a start would apply up to %d MiB, want at most %d", behind, c.mostBehind)
				}
				if count.Load() > c.mostSnapshots {
					t.Errorf("%d snapshots of a second each, want at most %d", count.Load(), c.mostSnapshots)
				}
			})
		})
	}
}
