package storage

import (
	"testing"
)

// If this fails, writes wait while the disk frees the segments behind a snapshot.
func TestWritesPassFreeing(t *testing.T) {
	s, err := Open(Config{Dir: t.TempDir(), segmentSize: 512})
	must(t, err)
	defer s.Close()
	for low := uint64(1); low < 100; low += 10 {
		must(t, s.Log.StoreLogs(testEntries(low, low+9, 1)))
	}
	log := s.recent.LogStore.(watchedLog).inner.(*checkedLog)
	held, next := uint64(0), uint64(101)
	log.files.blocks.hold = func(string) func() {
		held++
		return func() {
			if !log.writing.TryLock() {
				t.Error("a segment is freed while the log is locked")
				return
			}
			log.writing.Unlock()
			must(t, s.Log.StoreLogs(testEntries(next, next, 1)))
			next++
		}
	}
	must(t, s.Log.DeleteRange(1, 90))
	if held == 0 || next != 101+held {
		t.Errorf("of %d deleted segments, %d are freed", held, next-101)
	}
	checkLogHolds(t, s.Log, testEntries(91, next-1, 1))
}
