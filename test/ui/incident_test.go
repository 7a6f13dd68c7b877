//go:build linux

package ui

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// startIncident starts the service of testdata/incident.sh, and signs the person on call in.
func startIncident(t *testing.T) (p *tab, prints func(commands, pattern string)) {
	t.Parallel()
	free, err := local.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	sh := startShell(t)
	sh(fmt.Sprintf(`. "$TREE/test/ui/testdata/incident.sh" %s %s %s`, free[0], free[1], harness.Steady))
	p = open(t, "http://"+free[0]+"/ui/")
	p.hurry()
	p.signIn(sh("cat oncall.secret"))
	return p, func(commands, pattern string) {
		t.Helper()
		if out := sh(commands); !regexp.MustCompile(pattern).MatchString(out) {
			t.Fatalf("%s printed no %q:\n%s", commands, pattern, out)
		}
	}
}

// If this fails, a service that crashes soon after each start looks healthy, or has no undo for whoever may not
// read its passwords.
func TestCrashLoop(t *testing.T) {
	p, prints := startIncident(t)
	prints("fencekv put cfg/web/mode leaky --reason urgent; shows 'healthy: 3 of 3'; touch crash", "")
	p.see("3 consumers of cfg/web/ have crashed", "cfg/web/mode: urgent", "3 failing and 0 working with it")
	p.checkLooks("overview-crash-loop")
	for range 8 {
		prints("status", `(?s)refused: 0 of 3 consumers.*crashed \d+ times.*take it back: fencekv rollback cfg/web/ --only=`)
	}
	prints("fencekv doctor || true", `(?s)doesn't work with its keys.*cfg/web/mode\s+changed`)
	p.press("have crashed")
	p.see("Crashed ", "exit code 3")
	p.checkLooks("rollout-crash-loop")
	p.press("Take back")
	p.save("Roll back", "it crashes")
	p.see("3 healthy")
}

// If this fails, whoever may not read passwords is told that held-back instances were healthy with a bad change.
func TestFailedStageWithPasswords(t *testing.T) {
	p, prints := startIncident(t)
	prints(`echo 'mode: leaky' | fencekv apply - cfg/web/ --unattended=false --repeat-trial=false --stages 1 --bake 1h --reason tuning >pipeline.log 2>&1 &
		shows 'baking'; kill -KILL $!; fencekv locks revoke cfg/web/ --yes; touch crash; shows ' restarted'`, "")
	prints("status", `(?s)0 of 3 consumers.*need the right read on(.*cfg/web/mode \(\d+s ago\): waits for its stage){2}.*To undo it: fencekv rollout abort cfg/web/`)
	p.visit("#/keys?key=cfg/web/")
	p.see("1 lost · 2 waiting", "Caused by this change", "cfg/web/mode: tuning", "lacks cfg/web/mode (waits for its stage)", "you need the right “read”")
	p.checkLooks("rollout-held-back")
	p.press("Abort")
	p.save("Abort", "it crashes")
	p.see("3 healthy")
}
