package main

import (
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a promotion doesn't work until the upgrade from 0.4.0 is finalized.
func TestPromoteAtLevel3(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3, bubble.AmongPeersOf(fsm.Level3))
		fencekv := simulatedCommands(t, c)
		fencekv("apply - staging/", `{db: {host: staging}, version: "2", workers: 8}`, 0, "")
		fencekv("apply - prod/", `{db: {host: prod, pw: secret}, old: x, version: 2, workers: 4}`, 0, "")
		const promote = " --from-prefix staging/ prod/ --override - --exclude db/ --prune"
		fencekv("apply"+promote, "workers: 16", 0, "plan: 0 to add, 2 to update, 1 to delete")
		fencekv("export prod/ --typed", "", 0, `^db:\n  host: prod\n  pw: secret\nversion: "2"\nworkers: 16\n$`)
		fencekv("diff --exit-code"+promote, "workers: 16", 0, "")
		if level := c.Leader().Status(t).Level; level != fsm.Level3 {
			t.Errorf("the cluster is at level %d", level)
		}
	})
}
