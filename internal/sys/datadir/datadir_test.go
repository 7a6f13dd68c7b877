package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestCrashAtEveryStep stops a replacement after each step. The directory must then be the old one or
// the new one, and a second attempt must end with the new data and the original.
func TestCrashAtEveryStep(t *testing.T) {
	for done := range len(replaceSteps("", "", "")) + 1 {
		t.Run(fmt.Sprint(done), func(t *testing.T) {
			dir, instance := makeData(t, "old"), "first"
			for _, step := range replaceSteps(dir, makeData(t, instance), instance)[:done] {
				must(t, step())
			}
			found := readFiles(t, dir)[Identity]
			must(t, Finish(dir, found))
			if state := readFiles(t, dir)["raft/state"]; state != found {
				t.Fatalf("the %s identity has the %s state", found, state)
			}
			if found == "old" {
				instance = "second"
				must(t, Replace(dir, makeData(t, instance), instance))
			}
			want := map[string]string{
				"identity.json": instance, "raft/state": instance, "format1/identity.json": "old", "format1/raft/state": "old",
			}
			if diff := cmp.Diff(want, readFiles(t, dir)); diff != "" {
				t.Errorf("files (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOriginalIsNeverOverwritten(t *testing.T) {
	dir := makeData(t, "old")
	must(t, Replace(dir, makeData(t, "first"), "first"))
	before := readFiles(t, dir)
	if err := Replace(dir, makeData(t, "second"), "second"); err == nil {
		t.Error("a second replacement succeeds")
	}
	if diff := cmp.Diff(before, readFiles(t, dir)); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

// makeData returns a data directory whose files contain label.
func makeData(t *testing.T, label string) string {
	dir := t.TempDir()
	must(t, errors.Join(
		os.Mkdir(filepath.Join(dir, Raft), 0o700),
		os.WriteFile(filepath.Join(dir, Raft, "state"), []byte(label), 0o600),
		os.WriteFile(filepath.Join(dir, Identity), []byte(label), 0o600),
	))
	return dir
}

func readFiles(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		contents, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(contents)
		return err
	}))
	return files
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
