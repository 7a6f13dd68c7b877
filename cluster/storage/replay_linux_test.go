package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
)

// storedLog returns a closed data directory with these entries, in several segments.
func storedLog(t *testing.T, entries []*raft.Log) string {
	t.Helper()
	dir := t.TempDir()
	s := mustOpenStores(t, dir)
	for ; len(entries) > 0; entries = entries[100:] {
		if err := s.Log.StoreLogs(entries[:100]); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return dir
}

// countReads returns how many system calls task makes to read.
func countReads(t *testing.T, task func()) int {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	calls := func() (n int) {
		text, _ := os.ReadFile("/proc/thread-self/io")
		if _, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d", &n, &n, &n); err != nil {
			t.Skip("this kernel does not count system calls:", err)
		}
		return n
	}
	before := calls()
	task()
	return calls() - before
}

// If this fails, a restart reads its log entry by entry, or keeps it in memory for ever.
func TestStartReadsLogOnce(t *testing.T) {
	entries := testEntries(1, 600, 1)
	dir := storedLog(t, entries)
	var s *Stores
	reads := countReads(t, func() {
		s = mustOpenStores(t, dir)
		checkLogHolds(t, s.Log, entries)
		checkLogHolds(t, s.Log, entries)
	})
	if reads > len(entries)/4 {
		t.Errorf("%d reads for %d entries", reads, len(entries))
	}
	s.EndReplay()
	if reads := countReads(t, func() { checkLogHolds(t, s.Log, entries) }); reads < len(entries) {
		t.Errorf("after the replay, entries are still in memory: %d reads for %d", reads, len(entries))
	}
}

// If this fails, a node that has just started applies entries that the leader has replaced.
func TestReplacedEntriesAreNotReplayed(t *testing.T) {
	dir := storedLog(t, testEntries(1, 300, 1))
	s := mustOpenStores(t, dir)
	if err := errors.Join(s.Log.DeleteRange(150, 300), s.Log.StoreLogs(testEntries(150, 160, 2))); err != nil {
		t.Fatal(err)
	}
	want := append(testEntries(1, 149, 1), testEntries(150, 160, 2)...)
	checkLogHolds(t, s.Log, want)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	checkLogHolds(t, mustOpenStores(t, dir).Log, want) // the old entries are still in their segment
}

// If this fails, a node starts although it cannot send an entry to a follower later.
func TestStartFindsDamagedIndex(t *testing.T) {
	dir := storedLog(t, testEntries(1, 200, 1))
	segments, _ := filepath.Glob(filepath.Join(dir, "raft", "wal", "*.wal"))
	data, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	flipBit(t, segments[0], int(readWALTail(data).index)*8+3)
	if s, err := Open(storeTestConfig(dir)); err == nil {
		t.Error("the log was accepted", s.Close())
	}
}

// If this fails, a node with a very long log runs out of memory at each start.
func TestReplayCacheIsBounded(t *testing.T) {
	var c replayCache
	c.reserve(1000)
	data := make([]byte, 1<<20)
	for index := range uint64(1000) {
		c.add(&raft.Log{Index: index + 1, Data: data})
	}
	c.add(&raft.Log{Index: 1001})
	if n := len(c.entries); n*len(data) > maxReplayBytes || c.entries[n-1].Index != uint64(n) {
		t.Errorf("%d entries of 1 MiB are kept, up to index %d", n, c.entries[n-1].Index)
	}
}
