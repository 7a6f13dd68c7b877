//go:build linux

package system

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an operator replaces a node and is not told that another voter is down.
func TestRemoveNamesSilentVoters(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 3, harness.Steady)
	leader := c.Leader()
	up, down := c.Others(leader)[0], c.Others(leader)[1]
	leader.AwaitAddresses(t)
	down.Kill()
	said, err := harness.Command("members", "remove", up.Name, "--yes", "--addr", leader.URL)
	for _, want := range []string{"respond to this machine: " + down.Name + ".", "No response from " + down.Name} {
		if err == nil || !strings.Contains(said, want) {
			t.Errorf("want a refusal with %q, got %v: %s", want, err, said)
		}
	}
	if said, err = harness.Command("members", "remove", down.Name, "--yes", "--addr", leader.URL); err != nil || strings.Contains(said, "respond") {
		t.Errorf("remove the voter that is down: %v: %s", err, said)
	}
}
