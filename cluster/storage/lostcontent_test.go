//go:build unix

package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func (w *watchedDir) paths(pattern string) []string {
	w.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(w.dir, pattern))
	if len(paths) == 0 {
		w.t.Fatalf("nothing matches %s", pattern)
	}
	return paths
}

// empty does what truncate -s 0 does.
func (w *watchedDir) empty(pattern string) {
	for _, path := range w.paths(pattern) {
		w.must(os.Truncate(path, 0))
	}
}

// restart leaves the stores with files that an earlier run has written, and with nothing in memory.
func (w *watchedDir) restart() {
	w.must(w.Close())
	w.Stores = mustOpenStores(w.t, w.dir)
	w.OnFault(w.faults.fatal)
	w.EndReplay()
	w.must(w.CheckFiles())
}

func (w *watchedDir) checkRuns() {
	w.t.Helper()
	if faults := w.faults.all(); len(faults) > 0 {
		w.t.Errorf("the node stops: %v", faults)
	}
}

// If this fails, a node whose log was emptied exits with the last copy of the data.
func TestReadOfLostEntryIsNoFault(t *testing.T) {
	for name, lose := range map[string]func(*watchedDir){
		"emptied":    func(w *watchedDir) { w.empty("raft/wal/*") },
		"cut short":  func(w *watchedDir) { w.must(os.Truncate(w.paths("raft/wal/*")[0], 64)) },
		"has a hole": func(w *watchedDir) { w.empty("raft/wal/*"); w.must(w.append(1)) },
		"other bytes": func(w *watchedDir) {
			w.must(os.WriteFile(w.paths("raft/wal/*")[0], []byte(strings.Repeat("x", 1<<16)), 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
			w.restart()
			lose(w)
			// Raft would take ErrLogNotFound for an entry that a snapshot has.
			if err := w.Log.GetLog(2, new(raft.Log)); err == nil || err == raft.ErrLogNotFound {
				t.Errorf("the read returns %v", err)
			}
			w.checkRuns()
			if w.CheckFiles() == nil {
				t.Error("the loss is not noticed")
			}
		})
	}
}

// If this fails, a node keeps running on a disk that returns wrong bytes, only because some file is missing.
func TestDamageStaysFatalWhileFilesAreLost(t *testing.T) {
	w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
	w.restart()
	first := w.paths("raft/wal/*")[0]
	data, err := os.ReadFile(first)
	w.must(err)
	data[readWALTail(data).entries[1]+walFrameHeader] ^= 1
	w.must(os.WriteFile(first, data, 0))
	w.remove("raft/snapshots/*")
	if w.CheckFiles() == nil || w.Log.GetLog(2, new(raft.Log)) == nil || len(w.faults.all()) != 1 {
		t.Errorf("faults: %v", w.faults.all())
	}
}

// If this fails, a loss goes unnoticed, or lasts as long as somebody holds a lock.
func TestRepairWhileEntriesArrive(t *testing.T) {
	for name, lose := range map[string]func(*watchedDir){
		"log deleted":         func(w *watchedDir) { w.remove("raft/wal/*") },
		"log emptied":         func(w *watchedDir) { w.empty("raft/wal/*") },
		"old segment emptied": func(w *watchedDir) { w.must(os.Truncate(w.paths("raft/wal/*")[0], 0)) },
		"hole in the log": func(w *watchedDir) {
			w.must(os.Truncate(w.paths("raft/wal/*")[1], 0))
			w.must(w.append(1))
		},
		"snapshot emptied": func(w *watchedDir) { w.empty("raft/snapshots/*/state.bin") },
		"meta emptied":     func(w *watchedDir) { w.empty("raft/snapshots/*/meta.json") },
		"seal emptied":     func(w *watchedDir) { w.empty("raft/snapshots/*/meta.crc") },
		"meta deleted":     func(w *watchedDir) { w.remove("raft/snapshots/*/meta.json") },
		"seal deleted before the end": func(w *watchedDir) {
			_, transport := raft.NewInmemTransport("")
			sink, err := w.Snapshots.Create(raft.SnapshotVersionMax, w.last, 1, raft.Configuration{}, 1, transport)
			w.must(err)
			w.remove("raft/snapshots/*.tmp/meta.crc")
			w.must(sink.Close())
		},
		"snapshot deleted at once": func(w *watchedDir) {
			w.must(w.snapshot())
			w.remove(fmt.Sprintf("raft/snapshots/1-%d-*", w.last))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
			w.restart()
			lose(w)
			if w.CheckFiles() == nil || !w.NeedsSnapshot() {
				t.Fatalf("no snapshot is due: %v", w.CheckFiles())
			}
			w.must(w.append(1))
			w.must(w.snapshot())
			covered := w.last
			w.must(w.append(2))
			w.must(w.Log.DeleteRange(1, covered))
			w.must(w.CheckFiles())
			w.checkRuns()
			w.restart()
			checkLogHolds(t, w.Log, testEntries(covered+1, w.last, 1))
		})
	}
}

// If this fails, a follower can't apply the entries that it stored just before its log was emptied.
func TestCompactionKeepsLaterEntriesInMemory(t *testing.T) {
	w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
	w.empty("raft/wal/*")
	w.must(w.Log.DeleteRange(1, w.last-1))
	w.must(w.Log.GetLog(w.last, new(raft.Log)))
	if err := w.Log.GetLog(w.last-1, new(raft.Log)); err != raft.ErrLogNotFound {
		t.Errorf("the deleted entry: %v", err)
	}
}

// If this fails, a node acknowledges writes although its next start would begin from an old copy.
func TestOldCopyOverEarlierRun(t *testing.T) {
	for _, only := range []string{"raft/wal/", "raft/stable.db"} {
		w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
		w.must(w.append(100)) // ends the newest segment of the copy
		w.must(w.append(1))
		w.restart()
		for name, content := range readTree(w.older) {
			if strings.HasPrefix(name, only) {
				w.must(os.WriteFile(filepath.Join(w.dir, name), []byte(content), 0o600))
			}
		}
		if err := w.CheckFiles(); !strings.Contains(fmt.Sprint(err), "was overwritten") || w.NeedsSnapshot() {
			t.Errorf("%s: got %v, and a snapshot is due: %t", only, err, w.NeedsSnapshot())
		}
	}
}

// If this fails, a node votes twice in a term, or exits with the last copy of the data at the next election.
func TestVoteOutlastsItsFile(t *testing.T) {
	for name, lose := range map[string]func(*watchedDir){
		"emptied":     func(w *watchedDir) { w.empty("raft/stable.db") },
		"overwritten": (*watchedDir).overwrite,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
			w.must(w.Stable.SetUint64([]byte("earlier"), 7))
			w.restart()
			w.must(w.Stable.SetUint64([]byte("before"), 7))
			lose(w)
			left := readTree(w.dir)["raft/stable.db"]
			w.must(w.Stable.SetUint64([]byte("after"), 7))
			for _, key := range []string{"earlier", "before", "after"} {
				if got, err := w.Stable.GetUint64([]byte(key)); got != 7 || err != nil {
					t.Errorf("%s is %d: %v", key, got, err)
				}
			}
			if _, err := w.Stable.Get([]byte("never")); fmt.Sprint(err) != "not found" {
				t.Errorf("a key that was never set: %v", err)
			}
			if readTree(w.dir)["raft/stable.db"] != left {
				t.Error("the node has written to the file")
			}
			if w.CheckFiles() == nil || w.NeedsSnapshot() {
				t.Error("the loss is not noticed, or a snapshot is to end it")
			}
			w.checkRuns()
			w.must(w.Close())
			if s, err := Open(storeTestConfig(w.dir)); err == nil {
				s.Close()
				t.Error("the node starts with an old vote")
			}
		})
	}
}

// If this fails, a node keeps running on a disk that returns wrong bytes, only because another segment was emptied.
func TestDamageStaysFatalBesideEmptiedSegment(t *testing.T) {
	w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
	w.restart()
	segments := w.paths("raft/wal/*")
	data, err := os.ReadFile(segments[0])
	w.must(err)
	data[readWALTail(data).entries[1]+walFrameHeader] ^= 1
	w.must(os.WriteFile(segments[0], data, 0))
	w.must(os.Truncate(segments[1], 0))
	if w.CheckFiles() == nil || w.Log.GetLog(w.last, new(raft.Log)) == nil {
		t.Fatal("the loss is not noticed")
	}
	w.checkRuns()
	if w.Log.GetLog(2, new(raft.Log)) == nil || len(w.faults.all()) != 1 {
		t.Errorf("faults: %v", w.faults.all())
	}
}
