//go:build linux

package system

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, the README's make test fails for somebody who has just installed Go.
func TestNewestGo(t *testing.T) {
	newest := counterparts.Chosen(t, "go")
	if newest == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	_, version, _ := strings.Cut(newest.Packages[0], "@")
	run := func(program string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = "../.."
		cmd.Env = append(cmd.Environ(), "GOTOOLCHAIN=go"+version, "MAKEFLAGS=", counterparts.Variable+"=", harness.BinaryVariable+"=")
		output, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, output)
		}
		return string(output)
	}
	binary := filepath.Join("bin", newest.Name, "fencekv") // other stages use bin/fencekv meanwhile
	run("make", "test", "COUNT=1", "RACE=", "BIN="+binary)
	_, builtBy, _ := strings.Cut(run("go", "version", binary), ": ")
	newest.Met(t, builtBy)
}
