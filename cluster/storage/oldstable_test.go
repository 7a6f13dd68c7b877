//go:build unix

package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// stableOf returns the stable.db of a data directory.
func stableOf(dir string) string { return filepath.Join(dir, "raft", "stable.db") }

// If this fails, a start or a recovery deletes acknowledged entries, because stable.db doesn't list their segments.
func TestStableFileOfAnotherTime(t *testing.T) {
	for name, c := range map[string]struct {
		since func(*watchedDir)        // what happens after the copy
		other func(*watchedDir) string // the directory whose stable.db takes the place; default: the copy
	}{
		"new segments": {since: func(w *watchedDir) { w.must(w.append(100)); w.must(w.append(1)) }},
		"its segments are gone": {since: func(w *watchedDir) {
			w.must(w.snapshot())
			w.must(w.Log.DeleteRange(1, w.last))
			w.must(w.append(3))
		}},
		"an empty new segment": {since: func(w *watchedDir) { w.must(w.Log.DeleteRange(w.last, w.last)); w.last-- }},
		"without a list": {other: func(w *watchedDir) string {
			cfg := storeTestConfig(w.t.TempDir())
			w.must(os.Mkdir(cfg.raftPath(), 0o700))
			stable, err := openStable(cfg, &firstFault{})
			w.must(err)
			w.must(stable.Close())
			return cfg.Dir
		}},
		"of a longer log": {other: func(w *watchedDir) string {
			other := newWatchedDir(w.t, w.t.TempDir())
			w.must(other.snapshot())
			w.must(other.Log.DeleteRange(1, other.last))
			w.must(other.append(3))
			w.must(other.Close())
			return other.dir
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedDir(t, t.TempDir())
			other := w.older
			if c.since != nil {
				c.since(w)
			} else {
				other = c.other(w)
			}
			first, err := w.Log.FirstIndex()
			w.must(err)
			w.must(w.Close())
			aside := filepath.Join(t.TempDir(), "stable.db")
			w.must(os.Rename(stableOf(w.dir), aside))
			w.must(os.Rename(stableOf(other), stableOf(w.dir)))
			checkRefused(t, storeTestConfig(w.dir))
			w.must(os.Rename(aside, stableOf(w.dir)))
			checkLogHolds(t, mustOpenStores(t, w.dir).Log, testEntries(first, w.last, 1))
		})
	}
}

// checkRefused checks that neither a start nor a recovery opens a directory, or changes its log.
func checkRefused(t *testing.T, cfg Config) {
	t.Helper()
	before := readTree(cfg.raftPath("wal"))
	for _, cfg.Recovering = range []bool{false, true} {
		s, err := Open(cfg)
		if err == nil {
			s.Close()
		}
		if !strings.Contains(fmt.Sprint(err), RejoinAdvice) {
			t.Errorf("recovering=%v: Open returns %v", cfg.Recovering, err)
		}
		if !cmp.Equal(before, readTree(cfg.raftPath("wal"))) {
			t.Fatalf("recovering=%v: the log has changed", cfg.Recovering)
		}
	}
}

// If this fails, only plain directories are safe from an old stable.db.
func TestOldStableFileInEncryptedDirectory(t *testing.T) {
	cfg := storeTestConfig(t.TempDir())
	cfg.Keys = newTestKeys(t)
	s := mustOpenWithKeys(t, cfg.Dir, cfg.Keys)
	old := copyTestDir(t, cfg.Dir)
	err := errors.Join(s.Log.StoreLogs(testEntries(1, 100, 1)), s.Log.StoreLog(testEntry(101, 1)), s.Close(),
		os.Rename(stableOf(old), stableOf(cfg.Dir)))
	if err != nil {
		t.Fatal(err)
	}
	checkRefused(t, cfg)
}

// If this fails, a node doesn't start after a power cut or a full disk, or their files stay for ever.
func TestLeftoverSegmentsAreNoAlarm(t *testing.T) {
	w := newWatchedDir(t, t.TempDir())
	dropped := w.paths("raft/wal/*")[0]
	content, err := os.ReadFile(dropped)
	w.must(err)
	w.must(w.Log.DeleteRange(1, 100))
	w.must(w.Close())
	want := w.paths("raft/wal/*")

	w.must(os.WriteFile(dropped, content, 0o600)) // its deletion was not synced
	unfinished := segment.FileName(types.SegmentInfo{ID: 2, BaseIndex: w.last + 1})
	w.must(os.WriteFile(filepath.Join(w.dir, "raft/wal", unfinished), make([]byte, 4096), 0o600))
	checkLogHolds(t, mustOpenStores(t, w.dir).Log, testEntries(101, w.last, 1))
	if diff := cmp.Diff(want, w.paths("raft/wal/*")); diff != "" {
		t.Errorf("the files of the log (-want +got):\n%s", diff)
	}
}

func (w *watchedDir) vote(term uint64) error {
	return w.Stable.SetUint64([]byte("LastVoteTerm"), term)
}

// If this fails, a node votes twice in a term of which it has no entry yet.
func TestStableFileWithoutLastVote(t *testing.T) {
	for name, before := range map[string]func(w *watchedDir){
		"in its place": func(*watchedDir) {},
		"deleted":      func(w *watchedDir) { w.remove("raft/stable.db") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedDir(t, t.TempDir())
			before(w)
			w.must(w.vote(7))
			w.must(w.Close())
			w.must(os.Rename(stableOf(w.older), stableOf(w.dir)))
			cfg := storeTestConfig(w.dir)
			s, err := Open(cfg)
			if err == nil {
				s.Close()
			}
			if !strings.Contains(fmt.Sprint(err), LostVoteAdvice) {
				t.Fatalf("the start returns %v", err)
			}
			cfg.Recovering = true
			s, err = Open(cfg)
			w.must(err)
			w.must(s.EndRecovery())
			w.must(s.Close())
			checkLogHolds(t, mustOpenStores(t, w.dir).Log, testEntries(1, w.last, 1))
		})
	}
}

// If this fails, a node grants a vote that its next start would not know, or exits with the last copy of the data.
func TestUnguardedVoteIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		guard string
		lose  func(w *watchedDir)
	}{
		"emptied":  {"stable.lost", func(w *watchedDir) { w.empty("raft/stable.db") }},
		"replaced": {"stable.lost", func(w *watchedDir) { w.must(os.Rename(stableOf(w.older), stableOf(w.dir))) }},
		"deleted":  {"last-vote", func(w *watchedDir) { w.remove("raft/stable.db") }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedDir(t, t.TempDir())
			guard := filepath.Join(w.dir, "raft", c.guard)
			w.must(os.Symlink("no/such/file", guard)) // so that even root can't create it
			c.lose(w)
			w.must(w.Stable.SetUint64([]byte("CurrentTerm"), 7)) // Raft would panic
			if w.vote(7) == nil {
				t.Error("the vote counts as stored")
			}
			w.checkRuns()
			w.must(os.Remove(guard))
			w.must(w.vote(8))
		})
	}
}
