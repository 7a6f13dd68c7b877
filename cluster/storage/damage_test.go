package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// makeUnreadable puts a link to itself in the place of a file, because permissions don't stop root.
func makeUnreadable(t *testing.T, path string) (repair func()) {
	t.Helper()
	aside := filepath.Join(t.TempDir(), "aside")
	if err := errors.Join(os.Rename(path, aside), os.Symlink(path, path)); err != nil {
		t.Fatal(err)
	}
	return sync.OnceFunc(func() {
		if err := os.Rename(aside, path); err != nil {
			t.Error(err)
		}
	})
}

func expectReadError(t *testing.T, path string, err error) {
	t.Helper()
	if !errors.Is(err, syscall.ELOOP) || errors.Is(err, ErrDamaged) || strings.Contains(err.Error(), RejoinAdvice) {
		t.Errorf("while %s can't be read: %v", filepath.Base(path), err)
	}
}

// If this fails, an operator is told to discard intact data, because a disk or a permission is in the way.
func TestUnreadableIsNotDamaged(t *testing.T) {
	story, stop := tellRotStory(t)
	stop()
	for _, name := range filesBelow(t, story.dir) {
		if filepath.Base(name) == snapshotSumFile {
			continue // not needed
		}
		dir := copyTestDir(t, story.dir)
		repair := makeUnreadable(t, filepath.Join(dir, name))
		_, err := Open(storeTestConfig(dir))
		expectReadError(t, name, err)
		repair()
		checkLogHolds(t, mustOpenStores(t, dir).Log, story.entries)
	}
}

func TestScrubOfUnreadableSnapshot(t *testing.T) {
	dir := t.TempDir()
	s := mustOpenStores(t, dir)
	writeTestSnapshot(t, s.Snapshots, 5, "state at 5")
	path := onlyMatch(t, dir, "raft/snapshots/*/meta.json")
	makeUnreadable(t, path)
	_, err := s.Scrub(5)
	expectReadError(t, path, err)
}

// If this fails, a single failed read counts as damage. The file is back as soon as Raft has logged the failure.
func TestReadFailsOnce(t *testing.T) {
	story, stop := tellRotStory(t)
	stop()
	repair := makeUnreadable(t, onlyMatch(t, story.dir, "raft/snapshots/*/meta.json"))
	cfg := storeTestConfig(story.dir)
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Exclude: func(hclog.Level, string, ...any) bool {
		repair()
		return true
	}})
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	checkLogHolds(t, s.Log, story.entries)
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
