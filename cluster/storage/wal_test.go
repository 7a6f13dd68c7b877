package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// If this fails, a node does not start after a power cut in the middle of a write. The entries
// before that write must still be there. raft-wal fills new files with zeros, so the missing part of
// the write reads as zeros.
func TestTornWriteIsNoDamage(t *testing.T) {
	story, stop := tellRotStory(t)
	crashed := copyTestDir(t, story.dir)
	stop()
	last, whole := lastWALSegment(t, crashed)
	_, end := lastWALBatch(whole)
	for torn := 1; torn < 400; torn += 13 { // the last batch, of three entries, has more bytes
		dir := copyTestDir(t, crashed)
		data := append([]byte(nil), whole...)
		clear(data[end-torn : end])
		data[end-torn] = ^whole[end-torn] // the checksum can end with a zero, and nothing would be torn
		if err := os.WriteFile(filepath.Join(dir, "raft", "wal", filepath.Base(last)), data, 0o600); err != nil {
			t.Fatal(err)
		}
		s := mustOpenStores(t, dir)
		kept := story.entries[:len(story.entries)-3]
		checkLogHolds(t, s.Log, kept)
		if err := errors.Join(s.Log.StoreLogs(testEntries(story.batch, story.batch+9, 3)), s.Close()); err != nil {
			t.Fatal(err)
		}
		s = mustOpenStores(t, dir)
		checkLogHolds(t, s.Log, append(kept[:len(kept):len(kept)], testEntries(story.batch, story.batch+9, 3)...))
	}
}

// If this fails, a node that crashes while it fills a segment never accepts an entry again. All nodes
// fill theirs at about the same time, so one power cut can end a cluster.
func TestCrashAtEndOfSegment(t *testing.T) {
	dir := t.TempDir()
	s := mustOpenStores(t, dir)
	entries := testEntries(1, 500, 1) // more than a segment holds
	if err := s.Log.StoreLogs(entries[:2]); err != nil {
		t.Fatal(err)
	}
	before := copyTestDir(t, dir) // its list of segments does not say that the first is full
	path, _ := lastWALSegment(t, dir)
	if err := errors.Join(s.Log.StoreLogs(entries[2:490]), s.Close()); err != nil {
		t.Fatal(err)
	}
	full, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, crash := range map[string]struct{ torn, kept int }{
		"after the last write":  {0, 490},
		"during the last write": {walFrameHeader, 2},
	} {
		t.Run(name, func(t *testing.T) {
			dir := copyTestDir(t, before)
			path, _ := lastWALSegment(t, dir)
			if err := os.WriteFile(path, full[:len(full)-crash.torn], 0o600); err != nil {
				t.Fatal(err)
			}
			for kept := crash.kept; kept < crash.kept+3; kept++ {
				s := mustOpenStores(t, dir)
				s.EndReplay() // so that the entries come from raft-wal
				checkLogHolds(t, s.Log, entries[:kept])
				if err := errors.Join(s.Log.StoreLog(entries[kept]), s.Close()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// If this fails, any writer can keep nodes from starting after the next power cut, with a value that looks
// like a batch of the log.
func TestValueLikeABatch(t *testing.T) {
	dir := t.TempDir()
	batch := binary.LittleEndian.AppendUint32([]byte("\x03\x00\x00\x00crc!contents\x03\x00\x00\x00"), crc32.Checksum([]byte("contents"), castagnoli))
	value := bytes.Repeat(append(batch, 'x'), 100) // at every alignment
	if err := mustOpenStores(t, dir).Log.StoreLog(&raft.Log{Index: 1, Term: 1, Data: value}); err != nil {
		t.Fatal(err)
	}
	_, data := lastWALSegment(t, dir)
	_, end := lastWALBatch(data)
	clear(data[end-512:])
	if _, damaged := findWALDamage(data); damaged {
		t.Error("the torn write counts as damage")
	}
}

// If this fails, damage before the last batch is not noticed, or a last batch that a crash cut off
// counts as damage.
func TestCommittedBatchesTellDamage(t *testing.T) {
	story, stop := tellRotStory(t)
	defer stop()
	_, data := lastWALSegment(t, story.dir)
	start, end := lastWALBatch(data)
	if _, damaged := findWALDamage(data); damaged || start == 0 {
		t.Fatalf("sound segment: damaged %v, last batch at %d", damaged, start)
	}
	unread := make(map[int]bool) // the zeros in commit frames: under no checksum, and without meaning
	for next, whole := 0, true; whole; {
		next, _, whole = readWALBatch(data, next)
		for zero := next - 7; zero < next-4; zero++ {
			unread[zero] = true
		}
	}
	for bit := range end * 8 {
		if unread[bit/8] {
			continue
		}
		data[bit/8] ^= 1 << (bit % 8)
		if at, damaged := findWALDamage(data); damaged != (bit/8 < start) || damaged && at > bit/8 {
			t.Errorf("bit %d of byte %d: damaged %v behind %d; the last batch is %d to %d", bit%8, bit/8, damaged, at, start, end)
		}
		data[bit/8] ^= 1 << (bit % 8)
	}
}

func lastWALSegment(t *testing.T, dir string) (path string, data []byte) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "raft", "wal", "*.wal"))
	if err != nil || len(segments) == 0 {
		t.Fatal(segments, err)
	}
	path = segments[len(segments)-1]
	if data, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	return path, data
}

func lastWALBatch(data []byte) (start, end int) {
	for {
		next, _, whole := readWALBatch(data, end)
		if !whole {
			return start, end
		}
		start, end = end, next
	}
}

// findWALDamage returns where the first unreadable batch begins, and whether that is damage.
func findWALDamage(data []byte) (at int, damaged bool) {
	tail := readWALTail(data)
	return tail.end, tail.endsAtDamage(data)
}

// If this fails, a start overlooks the end of a torn or damaged batch.
func TestTrimZeros(t *testing.T) {
	for _, used := range []int{0, 1, 4095, 4096, 4097, 10_000} {
		for _, zeros := range []int{0, 1, 4095, 4096, 4097, 8192, 10_000} {
			data := make([]byte, used+zeros)
			if used > 0 {
				data[used-1] = 1
			}
			if got := len(trimZeros(data)); got != used {
				t.Errorf("%d bytes before %d zeros are cut to %d", used, zeros, got)
			}
		}
	}
}
