//go:build linux

package network

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/stall"
)

// If this fails, a client that freezes and loses its lock passes the table, because its freeze counts as a
// stall of the machine.
func TestFrozenClientGetsNoSecondTrial(t *testing.T) {
	w := newWorld(t)
	python := slices.IndexFunc(clientKinds, func(kind clientKind) bool { return kind.name == "python" })
	d := startDriver(t, w, clientKinds[python])
	errFrozen := errors.New("the client was frozen")
	// If the machine really stalls meanwhile, a second trial is right. This Retry then sees that stall too.
	must(t, stall.Retry(t, excusingStall, func() error {
		trials := 0
		freeze := func(*trial) error {
			trials++
			must(t, d.process.Signal(syscall.SIGSTOP))
			<-time.After(2 * excusingStall)
			must(t, d.process.Signal(syscall.SIGCONT))
			return errFrozen
		}
		err := w.runCase(t, testCase{fault: fault{check: freeze}, front: listedNodes}, d)
		if !errors.Is(err, errFrozen) || trials != 1 {
			return fmt.Errorf("got %d trials, want one that fails for the freeze: %w", trials, err)
		}
		return nil
	}))
}
