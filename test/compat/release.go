//go:build unix

// Package compat is the gate for two promises: data that a release stored opens in every later one,
// and programs for the last release keep working. The package lists the releases and builds
// them from the Git history. Its tests are the checks.
package compat

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// Release is a commit that users may run.
type Release struct {
	Version   string // such as 0.2.0
	Commit    string // abbreviated. It names the directories of the release.
	Toolchain string // the Go that its go.mod names
	Format    int    // of its plain data directories
	Level     uint64 // the newest that it knows
}

// Releases returns all releases, oldest first. After adding one, run make campaign NAME=freeze.
func Releases() []Release {
	return []Release{
		{Version: "0.1.0", Commit: "0fc8240", Toolchain: "go1.26.0", Format: 1},
		{Version: "0.2.0", Commit: "70d9d38", Toolchain: "go1.26.10", Format: 10, Level: 1},
		{Version: "0.3.0", Commit: "6b4d896f", Toolchain: "go1.26.10", Format: 10, Level: 2},
		{Version: "0.4.0", Commit: "145e8b72", Toolchain: "go1.26.10", Format: 10, Level: 3},
		{Version: "0.5.0", Commit: "95d1fb93", Toolchain: "go1.26.10", Format: 10, Level: 4},
		{Version: "0.6.0", Commit: "0e980f88", Toolchain: "go1.26.10", Format: 10, Level: 5},
		{Version: "0.7.0", Commit: "363a107f", Toolchain: "go1.26.10", Format: 10, Level: 6},
		{Version: "0.8.0", Commit: "00e6ee8e", Toolchain: "go1.26.10", Format: 10, Level: 6},
		{Version: "0.9.0", Commit: "558b11ac", Toolchain: "go1.26.10", Format: 10, Level: 6},
		{Version: "0.10.0", Commit: "0157e4b5", Toolchain: "go1.26.12", Format: 10, Level: 6},
		{Version: "0.11.0", Commit: "8343d161", Toolchain: "go1.26.12", Format: 10, Level: 6},
		{Version: "0.12.0", Commit: "1cfd2d98", Toolchain: "go1.27.5", Format: 10, Level: 7},
		{Version: "0.13.0", Commit: "4f96d102", Toolchain: "go1.27.5", Format: 10, Level: 8},
	}
}

// First returns the oldest release.
func First() Release { return Releases()[0] }

// Last returns the newest release.
func Last() Release { return Releases()[len(Releases())-1] }

var useHistory = flag.Bool("releases", false, "also run the tests that build releases from the Git history")

// Source returns a directory with the source of the release. All tests share it, so none may change
// it. Without the flag -releases, Source skips the test. With it, a missing history is a failure.
func (r Release) Source(t testing.TB) string {
	t.Helper()
	return r.cached(t, "source", func(dir string) {
		archive := filepath.Join(t.TempDir(), "source.tar")
		pack := exec.Command("git", "-C", Root(t), "archive", "--output", archive, r.Commit)
		if output, err := pack.CombinedOutput(); err != nil {
			t.Fatalf("cannot read release %s from the Git history. In a shallow clone, run git fetch --unshallow: %v\n%s", r.Version, err, output)
		}
		run(t, dir, "tar", "-xf", archive)
	})
}

// Binary returns the path of the release's fencekv. It is built once, and then kept in the user's
// cache directory. Binary skips the test when Source does.
func (r Release) Binary(t testing.TB) string {
	t.Helper()
	dir := r.cached(t, "bin-"+r.Toolchain, func(dir string) {
		r.runGo(t, r.Source(t), "build", "-o", filepath.Join(dir, "fencekv"), "./cmd/fencekv")
	})
	return filepath.Join(dir, "fencekv")
}

// runGo runs the release's own Go, which the go command downloads if necessary. With today's, the release
// would share today's standard library, and no test could see that a function of it has changed its results.
func (r Release) runGo(t testing.TB, dir string, args ...string) string {
	t.Helper()
	// The go command that runs this test may have set GOROOT to its own.
	return run(t, dir, "env", append([]string{"-u", "GOROOT", "GOGC=400", "GOTOOLCHAIN=" + r.Toolchain, "go"}, args...)...)
}

// cached returns a directory in the cache. If it is missing, fill writes its contents. The directory
// gets its name only afterwards, so other test processes never see half of it. They wait for it
// instead of repeating the work.
func (r Release) cached(t testing.TB, name string, fill func(dir string)) string {
	t.Helper()
	if !*useHistory {
		t.Skip("builds a release from the Git history: run make suite NAME=compat")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "fencekv-releases", r.Commit, name)
	if exists(dir) {
		return dir
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	turn, err := os.Create(dir + ".lock")
	if err != nil {
		t.Fatal(err)
	}
	defer turn.Close()
	_ = syscall.Flock(int(turn.Fd()), syscall.LOCK_EX) // without it, the work is only done twice
	if exists(dir) {
		return dir
	}
	draft, err := os.MkdirTemp(filepath.Dir(dir), "draft")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(draft)
	fill(draft)
	if err := os.Rename(draft, dir); err != nil && !exists(dir) {
		t.Fatal(err)
	}
	return dir
}

// Root returns the directory with the source of the build under test.
func Root(t testing.TB) string {
	t.Helper()
	return filepath.Dir(strings.TrimSpace(run(t, ".", "go", "env", "GOMOD")))
}

// goFlags makes compiled packages independent of their directory. So all releases, examples and clones
// share them with the binary under test. Linking is quicker without the tables for debuggers.
var goFlags = sync.OnceValue(func() string {
	own, _ := exec.Command("go", "env", "GOFLAGS").Output() // the next command reports a broken Go
	return "GOFLAGS=-ldflags=-w " + strings.TrimSpace(string(own)) + " -trimpath -buildvcs=false"
})

// run runs a command in dir and returns its standard output.
func run(t testing.TB, dir, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	command := exec.Command(name, args...)
	command.Dir, command.Env, command.Stderr = dir, append(os.Environ(), "CGO_ENABLED=0", goFlags()), &stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", command, err, output, &stderr)
	}
	return string(output)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
