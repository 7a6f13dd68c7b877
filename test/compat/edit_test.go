//go:build unix

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// edit replaces a text in a file.
type edit struct{ file, old, with string }

// apply fails unless the text occurs once.
func (e edit) apply(t *testing.T, source string) {
	check(t, os.WriteFile(filepath.Join(source, e.file), e.result(t, source), 0o600))
}

// applyEverywhere is like apply, for a text that occurs at least once.
func (e edit) applyEverywhere(t *testing.T, source string) {
	path := filepath.Join(source, e.file)
	text, err := os.ReadFile(path)
	check(t, err)
	if !strings.Contains(string(text), e.old) {
		t.Fatalf("%s lacks %q: adapt the edit", e.file, e.old)
	}
	check(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(text), e.old, e.with)), 0o600))
}

// result returns the edited file.
func (e edit) result(t *testing.T, source string) []byte {
	text, err := os.ReadFile(filepath.Join(source, e.file))
	check(t, err)
	if count := strings.Count(string(text), e.old); count != 1 {
		t.Fatalf("%s has %q %d times: adapt the edit", e.file, e.old, count)
	}
	return []byte(strings.Replace(string(text), e.old, e.with, 1))
}

// copyOfThisBuild returns a directory with the source under test, in which a test may change files.
func copyOfThisBuild(t *testing.T) string {
	source := t.TempDir()
	run(t, Root(t), "sh", "-c", `tar -c --exclude=./.git --exclude=./bin --exclude=./dist . | tar -x -C "$0"`, source)
	return source
}
