package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// In these tests only rests take time, and the disk is a real one.
func onPacedStores(t *testing.T, test func(t *testing.T, s *Stores, dir string)) {
	dir := harness.NewDisk(t, 96).Path()
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Config{Dir: dir, Retain: 1, segmentSize: 5 << 20})
		must(t, err)
		defer func() { must(t, s.Close()) }()
		must(t, s.Log.StoreLogs(testEntries(1, 10, 1)))
		test(t, s, dir)
	})
}

// openWitness opens the first file that matches. It shows the size after a deletion, but is no reader.
func openWitness(t *testing.T, pattern string) *os.File {
	t.Helper()
	paths, _ := filepath.Glob(pattern)
	witness, err := os.OpenFile(paths[0], unix.O_PATH, 0)
	must(t, err)
	return witness
}

// checkFreedLater checks that remove doesn't wait for the blocks of a file, and that they are freed in steps.
func checkFreedLater(t *testing.T, pattern string, remove func()) {
	t.Helper()
	witness := openWitness(t, pattern)
	defer witness.Close()
	began := time.Now()
	remove()
	if took := time.Since(began); took > 0 {
		t.Errorf("the removal has rested for %s", took)
	}
	for _, want := range []int64{4 << 20, 2 << 20} {
		synctest.Wait()
		info, err := witness.Stat()
		must(t, err)
		if info.Size() != want {
			t.Fatalf("%s has %d bytes, want %d", witness.Name(), info.Size(), want)
		}
		time.Sleep(time.Second)
	}
}

// If this fails, writes or readers of the log wait while the disk frees the segments behind a snapshot.
func TestSegmentsAreFreedLater(t *testing.T) {
	onPacedStores(t, func(t *testing.T, s *Stores, dir string) {
		checkFreedLater(t, filepath.Join(dir, "raft/wal/*.wal"), func() { must(t, s.Log.DeleteRange(1, 10)) })
	})
}

// If this fails, the syncs of the log wait behind a whole snapshot, or behind the deletion of one.
func TestSnapshotsLeaveDiskToLog(t *testing.T) {
	onPacedStores(t, func(t *testing.T, s *Stores, dir string) {
		began := time.Now()
		writeTestSnapshot(t, s.Snapshots, 5, strings.Repeat("x", 5<<20))
		if time.Since(began) == 0 {
			t.Error("the snapshot was written without a rest")
		}
		checkFreedLater(t, filepath.Join(dir, "raft/snapshots/*/state.bin"), func() { writeTestSnapshot(t, s.Snapshots, 6, "small") })
	})
}

// If this fails, erased values count as gone while the node still holds their blocks.
func TestScrubWaitsForBlocks(t *testing.T) {
	onPacedStores(t, func(t *testing.T, s *Stores, dir string) {
		witness := openWitness(t, filepath.Join(dir, "raft/wal/*.wal"))
		defer witness.Close()
		writeTestSnapshot(t, s.Snapshots, 10, "state")
		must(t, s.Log.DeleteRange(1, 10))
		clean, err := s.Scrub(10)
		must(t, err)
		info, err := witness.Stat()
		must(t, err)
		if !clean || info.Size() > 2<<20 {
			t.Errorf("clean: %t, and the segment has %d bytes", clean, info.Size())
		}
	})
}
