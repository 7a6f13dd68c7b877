//go:build unix

package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// If this fails, a node that was killed starts with an old vote, or a recovery drops the segments that the old stable.db
// doesn't list.
func TestOldVoteRefusesStart(t *testing.T) {
	for how, lose := range map[string]func(w *watchedDir, old, path string){
		"overwritten": func(w *watchedDir, _, path string) {
			w.must(os.WriteFile(path, []byte(readTree(w.older)["raft/stable.db"]), 0o600))
		},
		"replaced": func(w *watchedDir, old, path string) { w.must(os.Rename(old, path)) },
		"emptied":  func(w *watchedDir, _, path string) { w.must(os.Truncate(path, 0)) },
	} {
		for when, notice := range map[string]func(*watchedDir){
			"check": func(w *watchedDir) { w.CheckFiles() },
			"vote":  func(w *watchedDir) { w.must(w.Stable.SetUint64([]byte("LastVoteTerm"), 7)) },
			"stop":  func(w *watchedDir) { w.must(w.Close()) },
		} {
			t.Run(how+"/"+when, func(t *testing.T) {
				w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
				for range 3 {
					w.must(w.append(100))
					w.must(w.append(1))
				}
				lose(w, filepath.Join(w.older, "raft/stable.db"), filepath.Join(w.dir, "raft/stable.db"))
				notice(w)
				cfg := storeTestConfig(copyTestDir(t, w.dir)) // as kill -9 leaves it
				s, err := Open(cfg)
				if err == nil {
					s.Close()
				}
				if !strings.Contains(fmt.Sprint(err), "fencekv recover") {
					t.Fatalf("the start returns %v", err)
				}
				cfg.Recovering = true
				s, err = Open(cfg)
				w.must(err)
				defer s.Close()
				checkLogHolds(t, s.Log, testEntries(1, w.last, 1))
			})
		}
	}
}

// If this fails, a node doesn't start although its own stable.db is back.
func TestStableFileMovedBack(t *testing.T) {
	w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
	path := filepath.Join(w.dir, "raft/stable.db")
	w.must(os.Rename(path, path+".aside"))
	w.must(os.Rename(filepath.Join(w.older, "raft/stable.db"), path))
	if w.CheckFiles() == nil {
		t.Error("the loss is not noticed")
	}
	w.must(os.Rename(path+".aside", path))
	w.must(w.CheckFiles())
	checkLogHolds(t, mustOpenStores(t, copyTestDir(t, w.dir)).Log, testEntries(1, w.last, 1))
}
