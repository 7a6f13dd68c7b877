//go:build unix

package storage

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// watchedDir is open stores with a snapshot, several segments, and an older copy.
type watchedDir struct {
	*Stores
	t          *testing.T
	dir, older string
	faults     faultRecorder
	last       uint64
}

func newWatchedDir(t *testing.T, dir string) *watchedDir {
	s, err := Open(storeTestConfig(dir))
	w := &watchedDir{Stores: s, t: t, dir: dir, older: filepath.Join(t.TempDir(), "older")}
	w.must(err)
	t.Cleanup(func() { s.Close() })
	s.OnFault(w.faults.fatal)
	w.must(w.append(100))
	w.must(w.append(1)) // waits for the next segment
	w.must(w.snapshot())
	w.must(os.CopyFS(w.older, os.DirFS(dir+"/")))
	w.must(w.append(1))
	w.must(s.CheckFiles())
	return w
}

func (w *watchedDir) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *watchedDir) append(entries uint64) error {
	err := w.Log.StoreLogs(testEntries(w.last+1, w.last+entries, 1))
	if err == nil {
		w.last += entries
	}
	return err
}

func (w *watchedDir) snapshot() error {
	_, transport := raft.NewInmemTransport("")
	sink, err := w.Snapshots.Create(raft.SnapshotVersionMax, w.last, 1, raft.Configuration{}, 1, transport)
	if err != nil {
		return err
	}
	if _, err := sink.Write([]byte("state")); err != nil {
		return err
	}
	return sink.Close()
}

func (w *watchedDir) remove(pattern string) {
	paths, err := filepath.Glob(filepath.Join(w.dir, pattern))
	w.must(err)
	for _, path := range paths {
		w.must(os.RemoveAll(path))
	}
}

// overwrite does what cp -r does.
func (w *watchedDir) overwrite() {
	for name, content := range readTree(w.older) {
		w.must(os.WriteFile(filepath.Join(w.dir, name), []byte(content), 0o600))
	}
}

func readTree(dir string) map[string]string {
	files := map[string]string{}
	fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, _ error) error {
		if content, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
			files[name] = string(content)
		}
		return nil
	})
	return files
}

// If this fails, a node without its directory says nothing, exits with the last copy of the data, or deletes and
// creates files in a directory that is no longer its own.
func TestLostDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		lose func(*watchedDir)
		says string
	}{
		"emptied": {func(w *watchedDir) { w.remove("*") }, "stable.db is gone"},
		"no log":  {func(w *watchedDir) { w.remove("raft/wal") }, "wal is gone"},
		"replaced": {func(w *watchedDir) {
			w.must(os.Rename(w.dir, w.dir+".aside"))
			w.must(os.Rename(w.older, w.dir))
		}, "stable.db was replaced"},
		"overwritten": {func(w *watchedDir) {
			w.overwrite()
			w.must(w.append(1))
		}, ".wal was overwritten"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
			c.lose(w)
			if err := w.CheckFiles(); !strings.Contains(fmt.Sprint(err), c.says) {
				t.Fatalf("got %v, want %q", err, c.says)
			}
			names := func() (all []string) {
				filepath.WalkDir(w.dir, func(path string, _ fs.DirEntry, _ error) error { all = append(all, path); return nil })
				return all
			}
			before := names()
			_, scrubbed := w.Scrub(1)
			w.must(w.append(100)) // fills the segment
			for what, err := range map[string]error{
				"scrub": scrubbed, "snapshot": w.snapshot(), "deletion": w.Log.DeleteRange(1, w.last), "append": w.append(1), "next append": w.append(1),
			} {
				if err == nil {
					t.Errorf("the %s succeeds", what)
				}
			}
			if diff := cmp.Diff(before, names()); diff != "" {
				t.Errorf("the directory has changed:\n%s", diff)
			}
			if w.CheckFiles() == nil || w.NeedsSnapshot() {
				t.Error("the loss has ended, or a snapshot is to end it")
			}
			if faults := w.faults.all(); len(faults) > 0 {
				t.Errorf("the node stops: %v", faults)
			}
		})
	}
}

// If this fails, a node stays broken although its directory is back, or doesn't say why it exits.
func TestDirectoryMovedBack(t *testing.T) {
	parent := filepath.Join(t.TempDir(), "parent")
	w := newWatchedDir(t, filepath.Join(parent, "data"))
	whileAway := func(do func()) {
		w.must(os.Rename(parent, parent+".aside"))
		if w.CheckFiles() == nil {
			t.Error("the move is not noticed")
		}
		do()
		w.must(os.Rename(parent+".aside", parent))
		w.must(w.CheckFiles())
	}
	whileAway(func() { w.must(w.append(1)) })
	w.must(w.append(1))
	whileAway(func() {
		w.must(w.append(100))
		w.append(1)
	})
	if w.append(1) == nil || !strings.Contains(fmt.Sprint(w.faults.all()), "the next segment could not be created: "+w.dir) {
		t.Errorf("faults: %v", w.faults.all())
	}
	w.must(w.Close())
	checkLogHolds(t, mustOpenStores(t, w.dir).Log, testEntries(1, w.last, 1))
}

// If this fails, the loss of some files goes unnoticed, or lasts although the node could do without them.
func TestSnapshotMakesUpForLostFiles(t *testing.T) {
	for _, pattern := range []string{"raft/wal/*", "raft/snapshots", "raft/snapshots/*/state.bin"} {
		w := newWatchedDir(t, filepath.Join(t.TempDir(), "data"))
		w.remove(pattern)
		if w.CheckFiles() == nil || !w.NeedsSnapshot() {
			t.Errorf("%s: not noticed", pattern)
		}
		w.must(w.snapshot())
		w.must(w.Log.DeleteRange(1, w.last))
		w.must(w.CheckFiles())
		w.must(w.Close())
		mustOpenStores(t, w.dir)
	}
}

// If this fails, a healthy cluster refuses writes, and wakes its operator.
func TestOrdinaryLifeLosesNoFiles(t *testing.T) {
	root := t.TempDir()
	parent := filepath.Join(root, "parent")
	if err := os.MkdirAll(filepath.Join(parent, "volume"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(parent)
	if err := os.Symlink("volume", "data"); err != nil {
		t.Fatal(err)
	}
	w := newWatchedDir(t, "data")
	w.must(os.Rename(parent, parent+".new")) // the relative path still leads there
	checks, alarm := make(chan struct{}), make(chan error)
	go func() {
		var err error
		for range checks {
			if err == nil {
				err = w.CheckFiles()
			}
		}
		alarm <- err
	}()
	for range 10 {
		for _, step := range []func() error{
			func() error { return w.append(100) },
			func() error { w.last -= 5; return w.Log.DeleteRange(w.last+1, w.last+5) },
			w.snapshot,
			func() error { return w.Log.DeleteRange(1, w.last) },
			func() error { _, err := w.Scrub(w.last); return err },
		} {
			checks <- struct{}{} // runs during the step
			w.must(step())
		}
	}
	close(checks)
	w.must(<-alarm)
	w.must(w.CheckFiles())
}

// If this fails, a node on a file system without stable inode numbers counts as lost from its start, or never.
func TestUnstableInodes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	otherInode, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer otherInode.Close()
	held := holdFile(path, otherInode)
	if err := held.checkPlace(); err != nil {
		t.Error(err)
	}
	if os.Remove(path); held.checkPlace() == nil {
		t.Error("the deletion is not noticed")
	}
}
