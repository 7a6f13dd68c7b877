package machine

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

func TestSnapshotIsDueInProportionToWhatTheStoreHolds(t *testing.T) {
	const least = 1_000
	const base = 50_000 // index of the newest snapshot
	for _, c := range []struct {
		name     string
		behind   uint64 // entries
		bytes    int    // of them
		held     int64
		snapshot int64 // bytes
		stretch  float64
		due      bool
	}{
		{"few entries", 999, 1, 0, 0, 1, false},
		{"enough entries for a small store", 1_000, 1, 8_000, 0, 1, true},
		{"not for a large one", 1_000, 1, 8_008, 0, 1, false},
		{"nor for a huge one", 99_999, 1, 800_000, 0, 1, false},
		{"enough for that too", 100_000, 1, 800_000, 0, 1, true},
		{"few entries, large values", 10, leastBacklogSize, 0, 0, 1, true},
		{"one byte less", 10, leastBacklogSize - 1, 0, 0, 1, false},
		{"large values beside many records", 10, leastBacklogSize, leastBacklogSize/backlogPerHeld + 1, 0, 1, false},
		{"as many bytes as those allow", 10, leastBacklogSize + backlogPerHeld, leastBacklogSize/backlogPerHeld + 1, 0, 1, true},
		{"stretched", 1_499, leastBacklogSize, 0, 0, 1.5, false},
		{"as far as it goes", 1_500, 1, 0, 0, 1.5, true},
		{"as many bytes for a store of larger values still", 10, leastBacklogSize, 0, leastBacklogSize * 14 / 10, 1, false},
		{"three quarters of the snapshot", 10, leastBacklogSize, 0, leastBacklogSize * 4 / 3, 1, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var b backlog
			b.add([]*raft.Log{{Data: make([]byte, 4_096)}})
			b.noteSnapshot(snapshot.Info{Index: base, Bytes: c.snapshot}, b.Written.Load())
			b.add([]*raft.Log{{Data: make([]byte, c.bytes)}})
			if got := b.due(&fsm.Head{Index: base + c.behind, Held: c.held}, least, c.stretch); got != c.due {
				t.Errorf("due %t, want %t", got, c.due)
			}
		})
	}
}

// If this fails, a node with many leases spends its time on snapshots, because of their renewals.
func TestLocksAllowLongerLog(t *testing.T) {
	var b backlog
	b.Written.Store(leastBacklogSize + 1_000*backlogPerLock)
	for locks, want := range map[int64]bool{1_000: true, 1_001: false} {
		if got := b.due(&fsm.Head{Locks: locks}, 1_000, 1); got != want {
			t.Errorf("%d locks: due %t, want %t", locks, got, want)
		}
	}
}

// TestLogOutlastsRestart: the first snapshot after a restart must keep as many log entries behind
// it as any other. If that snapshot is damaged later, the newest writes are only in these entries.
func TestLogOutlastsRestart(t *testing.T) {
	for size, want := range map[int]uint64{10: 99, 1 << 20: 64} {
		log := raft.NewInmemStore()
		for i := range uint64(100) {
			if err := log.StoreLog(&raft.Log{Index: i + 1, Data: make([]byte, size)}); err != nil {
				t.Fatal(err)
			}
		}
		b := new(backlog)
		b.noteSnapshot(snapshot.Info{Index: 100}, 0)
		b.markStored(log)
		if got := b.trailing(100); got > want || got < want-min(want/4, 5) {
			t.Errorf("of 100 entries with %d bytes, %d stay behind a snapshot, want about %d", size, got, want)
		}
	}
}

// If this fails, a member that can't catch up fills the leader's disk, or one that could is cut off.
func TestLogForCatchingUpIsBounded(t *testing.T) {
	entry := make([]byte, markEvery)
	for _, c := range []struct {
		written, snapshot int64
		oldest            uint64
	}{
		{leastCatchUpSize, 0, 0},
		{leastCatchUpSize + 10*markEvery, 0, 9},
		{catchUpSnapshots << 30, 1 << 30, 0},
		{catchUpSnapshots<<30 + 10*markEvery, 1 << 30, 9},
	} {
		var b backlog
		b.noteSnapshot(snapshot.Info{Bytes: c.snapshot}, 0)
		for i := range uint64(c.written / markEvery) {
			b.add([]*raft.Log{{Index: i + 1, Data: entry}})
		}
		for range 2 { // the first call forgets marks
			if got := b.oldestForCatchUp(); got != c.oldest {
				t.Errorf("with %d MiB of log and a snapshot of %d MiB, entry %d may stay, want %d", c.written>>20, c.snapshot>>20, got, c.oldest)
			}
		}
	}
}
