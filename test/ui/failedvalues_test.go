//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, the console silently gives all instances a value that has failed its rollout.
func TestRollbackToFailedValue(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	commit(t, n.Client, "app/", "First", map[string]string{"pool": "5"})
	startShell(t)("echo 'pool: 0' | fencekv apply - app/ --rollout --min-consumers 0 --check false --addr " + n.URL + " || test $? = 9")
	undo := harness.Decode[wire.Entry](t, n.Send(t, "GET", "/v1/kv/app/pool?meta", nil, nil)).Revision
	const warning = "app/pool: this value was undone in a rollout"

	p := open(t, n.URL+"/ui/#/keys?key=app/")
	p.click(fmt.Sprintf(`[aria-label="Roll back revision %d"]`, undo))
	p.see(warning, "Roll back anyway")
	p.press("Cancel")

	p.visit("#/keys?key=app/pool")
	p.click(`[aria-label="Roll back to v1"]`)
	p.see("Roll back to v1?")
	p.seeNo(warning)
	p.press("Cancel")
	p.click(`[aria-label="Roll back to v2"]`)
	p.see(warning)
	p.checkLooks("rollback-failed-value")
	p.save("Roll back anyway", "the check was wrong")
	if got := string(n.Get(t, "app/pool").Body); got != "0" {
		t.Errorf("app/pool is %q, want 0", got)
	}
}
