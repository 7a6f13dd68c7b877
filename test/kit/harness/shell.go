//go:build unix

package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// Shell runs programs on one computer of a Production. Each gets a private mount namespace with that
// computer's files, so the real /etc never changes.
type Shell struct {
	Home string // the working directory, as the test finds it

	t     testing.TB
	enter []string // a command that becomes its further arguments
}

// Argv returns the command line that runs a program on the computer. The process keeps its ID.
func (s *Shell) Argv(program ...string) []string { return slices.Concat(s.enter, program) }

// Exec runs a program to its end, and returns its output and exit code.
func (s *Shell) Exec(program ...string) (printed string, code int) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*Patience)
	defer cancel()
	argv := s.Argv(program...)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.SysProcAttr, cmd.WaitDelay = local.ChildAttributes(), time.Minute
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return err.Error(), -1
	}
	return string(output), cmd.ProcessState.ExitCode()
}

// Try runs a script up to the first command that fails.
func (s *Shell) Try(script string) (printed string, code int) {
	return s.Exec("bash", "-eo", "pipefail", "-c", script)
}

// Run is Try for a script that must succeed.
func (s *Shell) Run(script string) string {
	s.t.Helper()
	printed, err := s.run(script)
	must(s.t, err)
	return printed
}

func (s *Shell) run(script string) (string, error) {
	printed, code := s.Try(script)
	if code != 0 {
		return "", fmt.Errorf("exit code %d in %s from\n%s\nafter this output:\n%s", code, s.Home, script, printed)
	}
	return printed, nil
}

// Read returns a file in the home directory.
func (s *Shell) Read(name string) string {
	s.t.Helper()
	return readFile(s.t, filepath.Join(s.Home, name))
}

// Write saves a file in the home directory.
func (s *Shell) Write(name, text string) {
	s.t.Helper()
	writeFile(s.t, filepath.Join(s.Home, name), text)
}

// inPrivateMounts returns a command that runs setup in a new mount namespace, and then becomes its
// further arguments. It inherits no variables, such as a proxy or the address of another cluster.
func inPrivateMounts(setup string, variables ...string) []string {
	return slices.Concat([]string{"env", "-i", "GORACE=" + os.Getenv("GORACE")}, variables,
		[]string{"unshare", "--mount", "--propagation", "private", "sh", "-ec", setup + "\nexec \"$@\"", "sh"})
}

func readFile(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
