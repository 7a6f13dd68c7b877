//go:build unix

package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/internal/local"
)

// BinaryVariable is the environment variable with the path of the binary under test. Set it to test
// another binary, for example an older release or one with the race detector.
const BinaryVariable = "FENCEKV_BINARY"

// Run builds the binary under test and runs the tests of a package. It returns the exit code.
func Run(m *testing.M) int { return run(m, func(string) error { return nil }) }

// run is Run with a further step of preparation, which gets a temporary directory.
func run(m *testing.M, prepare func(dir string) error) int {
	dir, err := os.MkdirTemp("", "fencekv-test")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	// A test must never reach a cluster through the contexts of whoever runs it.
	if err := errors.Join(os.Setenv("FENCEKV_CONTEXT_FILE", filepath.Join(dir, "contexts.yaml")), build(dir), prepare(dir)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	local.PassOnDefaultSignals()
	return m.Run()
}

// build compiles the binary under test into dir, like a release, and sets BinaryVariable for Start.
// If BinaryVariable is already set, it does nothing.
func build(dir string) error {
	if os.Getenv(BinaryVariable) != "" {
		return nil
	}
	path := filepath.Join(dir, "fencekv")
	compile := exec.Command("go", "build", "-trimpath", "-o", path, "github.com/fencekv/fencekv/cmd/fencekv")
	compile.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := compile.CombinedOutput(); err != nil {
		return fmt.Errorf("build the binary under test: %w\n%s", err, output)
	}
	return os.Setenv(BinaryVariable, path)
}
