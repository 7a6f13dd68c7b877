//go:build unix

package compat

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/test/compat/frozen"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var freeze = flag.Bool("freeze", false, "write the frozen files of the releases that have none")

// TestFreeze is make campaign NAME=freeze. It never overwrites anything: frozen files stand for what users have on
// their disks, and no change to fencekv changes that.
func TestFreeze(t *testing.T) {
	if !*freeze {
		t.Skip("only make campaign NAME=freeze runs it")
	}
	added := slices.DeleteFunc(sameFormat(), func(r Release) bool { return exists(r.file(frozen.AnswersFile)) })
	if kept := freezeKeptFiles(t); len(added)+kept == 0 {
		t.Fatal("every release has its frozen files, and they are never written again. Add the new release to Releases first")
	}
	for _, r := range added {
		freezeData(t, r)
	}
}

// freezeData runs the tests that write frozen data inside a copy of the release's source. They use the
// release's own scenarios, because newer ones may name operations that it lacks.
func freezeData(t *testing.T, r Release) {
	source, data := t.TempDir(), t.TempDir()
	check(t, os.CopyFS(source, os.DirFS(r.Source(t))))
	for _, path := range []string{"fsm/freeze_test.go", "fsm/freeze_features_test.go", "test/compat/freeze", "test/compat/frozen"} {
		to := filepath.Join(source, path)
		check(t, os.RemoveAll(to))
		check(t, os.MkdirAll(filepath.Dir(to), 0o755))
		run(t, Root(t), "cp", "-R", path, to)
	}
	t.Setenv(harness.BinaryVariable, r.Binary(t))
	t.Log(r.runGo(t, source, "test", "-vet=off", "-v", "-run", "^TestFreeze", "./fsm", "./test/compat/freeze", "-freeze.to", data))
	check(t, os.CopyFS(r.file(""), os.DirFS(data))) // fails if a file exists
}
