package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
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
