//go:build unix

package compat

import (
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

const (
	module  = "github.com/fencekv/fencekv"
	apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f"

	newVersion = "./client.Version: value changed" // as it must in each release
)

// TestGoAPI compares every importable package with each release. If this fails, somebody's program
// does not compile any more. Keep the old name or signature, and add the new one beside it.
func TestGoAPI(t *testing.T) {
	tools := Last().cached(t, filepath.Join(filepath.Base(apidiff), runtime.Version()), func(dir string) {
		run(t, ".", "env", "GOBIN="+dir, "go", "install", apidiff)
	})
	tool := filepath.Join(tools, "apidiff")
	export := func(source, dir, into string) {
		run(t, filepath.Join(source, dir), tool, "-m", "-w", filepath.Join(into, "api"), filepath.Join(module, dir))
	}
	today := map[string]string{} // the directory with the export of each module
	notForUsers := regexp.MustCompile(`^(\./|package ` + module + `/)(test|cmd|examples)[/.:]`)
	for _, r := range toBuild(Releases()) {
		for _, dir := range libraryModules(r, r.Source(t)) {
			if dir != "." && sumOfCode(t, filepath.Join(r.Source(t), dir)) == sumOfCode(t, filepath.Join(Root(t), dir)) {
				continue // it could only differ in the types of the main module
			}
			// An export compiles the module with all its dependencies, so those of releases are kept.
			released := r.cached(t, filepath.Join(filepath.Base(apidiff), filepath.Base(filepath.Join(module, dir))), func(into string) {
				export(r.Source(t), dir, into)
			})
			if today[dir] == "" {
				today[dir] = t.TempDir()
				export(Root(t), dir, today[dir])
			}
			for line := range strings.Lines(run(t, ".", tool, "-m", "-incompatible", released+"/api", today[dir]+"/api")) {
				change, listed := strings.CutPrefix(strings.TrimSpace(line), "- ") // other lines are remarks
				if listed && !notForUsers.MatchString(change) && !strings.HasPrefix(change, newVersion) && !excepted(r, change) {
					t.Errorf("since %s: %s", r.Version, change)
				}
			}
		}
	}
}

// sumOfCode returns a text that is equal for modules with the same code. It leaves out tests, and go.mod,
// which names another version in each release.
func sumOfCode(t *testing.T, dir string) string {
	return run(t, dir, "sh", "-c", "find . -name '*.go' ! -name '*_test.go' -exec sha256sum {} + | sort")
}

// libraryModules returns the directories of the modules that users import.
func libraryModules(r Release, source string) []string {
	dirs := []string{"."}
	if r == First() {
		return dirs // its other modules are left to TestExamples, because their dependencies take minutes to compile
	}
	files, _ := filepath.Glob(filepath.Join(source, "client/*/go.mod")) // the pattern is valid
	for _, file := range files {
		dirs = append(dirs, strings.TrimPrefix(filepath.Dir(file), source+"/"))
	}
	return dirs
}
