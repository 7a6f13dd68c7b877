package storage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a power cut during compaction damages the log, or brings back values after the node has
// reported them as erased.
func TestCompactionAndPowerCut(t *testing.T) {
	disk := harness.NewDisk(t, 64)
	for _, scrubbed := range []bool{false, true} {
		dir := filepath.Join(disk.Path(), map[bool]string{false: "plain", true: "scrubbed"}[scrubbed])
		s, oldest := compactedStores(t, dir)
		if scrubbed {
			if clean, err := s.Scrub(1); !clean {
				t.Fatalf("not clean: %v", err)
			}
		}
		disk.Cut()
		_ = s.Close() // fails without power
		disk.Restore()
		if _, err := os.Stat(oldest); scrubbed && err == nil {
			t.Errorf("the power cut has brought %s back", oldest)
		}
		s = mustOpenStores(t, dir)
		checkLogHolds(t, s.Log, testEntries(91, 100, 1))
		if _, err := os.Stat(oldest); err == nil {
			t.Errorf("the start has left %s", oldest)
		}
		must(t, s.Close())
	}
}

// If this fails, values count as erased although raft-wal has not deleted their file.
func TestScrubSeesUnlistedSegment(t *testing.T) {
	s, oldest := compactedStores(t, t.TempDir())
	defer s.Close()
	must(t, os.WriteFile(oldest, nil, 0o600))
	if clean, err := s.Scrub(1); clean || err != nil {
		t.Errorf("clean: %v, %v", clean, err)
	}
}

// compactedStores returns stores that have just deleted several segments, and the path of the first one.
func compactedStores(t *testing.T, dir string) (s *Stores, oldest string) {
	s, err := Open(Config{Dir: dir, segmentSize: 512})
	must(t, err)
	oldest, _ = lastWALSegment(t, dir)
	for low := uint64(1); low < 100; low += 10 {
		must(t, s.Log.StoreLogs(testEntries(low, low+9, 1)))
	}
	writeTestSnapshot(t, s.Snapshots, 90, "state")
	must(t, s.Log.DeleteRange(1, 90))
	return s, oldest
}
