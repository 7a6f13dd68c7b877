package main

import (
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, each good change of a service that starts slowly is undone, or a bad one no longer is.
func TestSlowStartKeepsGoodChange(t *testing.T) {
	const startup = 75 * time.Second
	inWorld(t, 0, 1, func(w *world) {
		web := w.deploy(&fleetService{name: "web", kind: "exec", checked: true, supervised: true, parallel: 1, startup: startup}, 1)
		w.pass(startup + healingTime + checkInterval)
		good := w.change(&fleetChange{layer: web.own(), name: "color", method: "rollout"})
		if good.code != 0 {
			w.t.Errorf("the good change has exited with %d:\n%s", good.code, good.output)
		}
		bad := w.change(&fleetChange{layer: web.own(), name: "color", method: "rollout", sickens: true, failsAfter: atStart})
		if bad.code != wire.ExitRollout || !strings.Contains(bad.output, "--healthy-within") {
			w.t.Errorf("the bad change has exited with %d, or names no way for a slower start:\n%s", bad.code, bad.output)
		}
	})
}
