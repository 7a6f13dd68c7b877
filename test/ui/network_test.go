//go:build linux

package ui

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/fencekv/fencekv/test/kit/harness"
)

const isolatedVariable = "FENCEKV_TEST_ISOLATED"

// isolateNetwork starts the tests again in a network namespace that has only loopback. Chromium drops its
// requests whenever the machine gains or loses an address, and the system tests cause that all the time.
//
// It returns if the tests are there already, or if they lack the right or still have to download and build
// the binary.
func isolateNetwork() error {
	if os.Getenv(isolatedVariable) != "" || os.Getenv(harness.BinaryVariable) == "" {
		return nil
	}
	enter := []string{"unshare", "--net", "sh", "-ec", `ip link set lo up; exec "$@"`, "sh"}
	probe := exec.Command(enter[0], append(enter[1:], "true")...)
	if probe.Run() != nil {
		return nil
	}
	err := syscall.Exec(probe.Path, append(enter, os.Args...), append(os.Environ(), isolatedVariable+"=1"))
	return fmt.Errorf("enter a network namespace: %w", err)
}
