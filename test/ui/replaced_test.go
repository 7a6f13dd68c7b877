//go:build linux

package ui

import (
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an open page shows a value of a cluster that is gone, because the new cluster has
// another one at the same revision.
func TestReplacedCluster(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1, "--small-numbers").Nodes[0]
	n.Put(t, "app/name", "from the old cluster", nil)
	p := open(t, n.URL+"/ui/#/keys?key=app/name")
	p.see("from the old cluster")
	p.seeNo("The cluster was replaced")

	n.Kill()
	n.Wipe()
	n.Start()
	n.AwaitReady()
	n.Put(t, "app/name", "from the new cluster", nil)
	p.see("The cluster was replaced", "from the new cluster")
	p.checkLooks("replaced")
}
