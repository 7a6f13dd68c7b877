//go:build linux

package durability

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a cluster with access control has no leader after it was moved to another network.
func TestAllNodesMove(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 3)
	var peers []string
	for _, n := range c.Nodes {
		n.Kill()
		n.Move("127.0.0.1")
		peers = append(peers, n.Name+"="+n.URL)
	}
	for _, n := range c.Nodes {
		n.SetFlag("--peers", strings.Join(peers, ","))
		n.Start()
	}
	c.AwaitReady()
}
