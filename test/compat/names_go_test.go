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

// inGoAPI matches apidiff's lines about client, its packages, httpapi/wire and its link.
var inGoAPI = regexp.MustCompile(`^(\./|package ` + module + `/)(client[/.:]|httpapi/wire(/link)?[.:])`)

// compareGoAPI returns the changes after which a program may not compile.
func compareGoAPI(t *testing.T, released, today build) (changes []string) {
	tools := Last().cached(t, filepath.Join(filepath.Base(apidiff), runtime.Version()), func(dir string) {
		run(t, ".", "env", "GOBIN="+dir, "go", "install", apidiff)
	})
	tool := filepath.Join(tools, "apidiff")
	export := func(b build, dir, into string) {
		run(t, filepath.Join(b.source, dir), tool, "-m", "-w", filepath.Join(into, "api"), filepath.Join(module, dir))
	}
	for _, dir := range libraryModules(released.source) {
		if dir != "." && sumOfCode(t, filepath.Join(released.source, dir)) == sumOfCode(t, filepath.Join(today.source, dir)) {
			continue // it could only differ in the types of the main module
		}
		// An export compiles the module with all its dependencies, so that of the release is kept.
		before := Last().cached(t, filepath.Join(filepath.Base(apidiff), filepath.Base(filepath.Join(module, dir))), func(into string) {
			export(released, dir, into)
		})
		after := t.TempDir()
		export(today, dir, after)
		for line := range strings.Lines(run(t, ".", tool, "-m", "-incompatible", before+"/api", after+"/api")) {
			change, isChange := strings.CutPrefix(strings.TrimSpace(line), "- ") // other lines are remarks
			isAPI := dir != "." || inGoAPI.MatchString(change)
			if isChange && isAPI && !strings.HasPrefix(change, newVersion) {
				changes = append(changes, "go "+change)
			}
		}
	}
	return changes
}

// sumOfCode returns a text that is equal for modules with the same code. It leaves out tests, and go.mod,
// which names another version in each release.
func sumOfCode(t *testing.T, dir string) string {
	return run(t, dir, "sh", "-c", "find . -name '*.go' ! -name '*_test.go' -exec sha256sum {} + | sort")
}

// libraryModules returns the directories of the modules that users import.
func libraryModules(source string) []string {
	dirs := []string{"."}
	files, _ := filepath.Glob(filepath.Join(source, "client/*/go.mod")) // the pattern is valid
	for _, file := range files {
		dirs = append(dirs, strings.TrimPrefix(filepath.Dir(file), source+"/"))
	}
	return dirs
}
