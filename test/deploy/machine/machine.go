// Package machine runs commands for the deployment tests. It skips a test if the machine lacks
// something that the test needs.
package machine

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Run runs a command and returns its trimmed standard output. The test fails if the command does.
func Run(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := Try(name, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Docker is Run for the docker command.
func Docker(t testing.TB, args ...string) string {
	t.Helper()
	return Run(t, "docker", args...)
}

// Try is Run for a command that may fail.
func Try(name string, args ...string) (string, error) {
	return Output(exec.Command(name, args...))
}

// Output is Try for a prepared command. The error contains everything that the command printed.
func Output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), err
}

// Path returns the absolute path of a file in the repository, such as "deploy/docker".
func Path(t testing.TB, name string) string {
	t.Helper()
	return filepath.Join(Run(t, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/fencekv/fencekv"), name)
}

// UniqueName returns an unused name for a container, an image, a network or a volume.
func UniqueName() string {
	return "fencekv-test-" + strings.ToLower(rand.Text()[:8])
}

// Skip skips the test because it needs something. make suite NAME=deploy repeats these lines at its end.
func Skip(t testing.TB, needs string) {
	t.Helper()
	t.Skipf("SKIPPED %s needs %s", t.Name(), needs)
}

// NeedTime skips a slow test in a short run.
func NeedTime(t testing.TB) {
	t.Helper()
	if testing.Short() {
		Skip(t, "a run without SHORT=1")
	}
}

// NeedRoot skips the test unless it runs as root.
func NeedRoot(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		Skip(t, "root")
	}
}

// NeedTools skips the test unless all these commands are installed.
func NeedTools(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			Skip(t, "the command "+name)
		}
	}
}

// NeedDocker skips the test unless a Docker engine answers.
func NeedDocker(t testing.TB) {
	t.Helper()
	if _, err := Try("docker", "version"); err != nil {
		Skip(t, "a Docker engine")
	}
}
