package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// afterBadPut runs a test before the canary of a bad put has been checked, and once it has failed, but is not sick yet.
func afterBadPut(t *testing.T, test func(w *world, bad *fleetChange)) {
	for name, wait := range map[string]time.Duration{"unchecked": 100 * time.Millisecond, "failing": checkInterval} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 0, 1, func(w *world) {
				web := w.deployPlain(fleetService{name: "web", kind: "FollowConfig", checked: true}, 3)
				bad := w.change(&fleetChange{layer: web.own(), name: "size", method: "put", sickens: true, failsAfter: atStart})
				w.pass(wait)
				test(w, bad)
			})
		})
	}
}

// If this fails, somebody in a hurry sees only the command that breaks the other instances, or a script undoes a write
// whose canary is warming up.
func TestCanaryLeadsBack(t *testing.T) {
	afterBadPut(t, func(w *world, bad *fleetChange) {
		status, _ := w.command("oncall", "rollout status cfg/web/")
		if strings.Contains(status, " --only ") {
			w.t.Fatalf("an undo is advised without a verdict:\n%s", status)
		}
		w.pass(checkInterval)
		status, _ = w.command("oncall", "rollout status cfg/web/")
		first := regexp.MustCompile(`fencekv (\w+ \S+ \S+)`).FindStringSubmatch(status)
		if first == nil || first[1] != fmt.Sprint("rollback cfg/web/ --only=", bad.revision) {
			w.t.Fatalf("the first command is not the rollback:\n%s", status)
		}
		w.expectOutput(first[1], 0)
		w.pass(3 * checkInterval)
		w.expectOutput("rollout status cfg/web/", 0, "3 of 3 consumers healthy")
	})
}

// If this fails, the advised rollback takes a colleague's harmless write back too.
func TestAdviceSparesALaterWrite(t *testing.T) {
	afterBadPut(t, func(w *world, bad *fleetChange) {
		w.expectOutput("put cfg/web/later 1", 0)
		w.pass(2 * healthyWithin)
		w.expectOutput("rollout status cfg/web/", wire.ExitRollout, fmt.Sprint("fencekv rollback cfg/web/ --only ", bad.revision, "\n"), "--now")
	})
}

// If this fails, the accept of a harmless write gives an earlier, failed one to all instances.
func TestAcceptSpreadsNoFailedWrite(t *testing.T) {
	afterBadPut(t, func(w *world, bad *fleetChange) {
		w.pass(3 * checkInterval)
		later := w.change(&fleetChange{layer: bad.layer, name: "level", method: "put"})
		w.pass(100 * time.Millisecond)
		accept := fmt.Sprint("rollout accept cfg/web/ --revision ", later.revision)
		status, _ := w.command("oncall", "rollout status cfg/web/")
		if !strings.Contains(status, "second canary") || strings.Contains(status, accept) {
			w.t.Fatalf("want a second canary, and no advice to accept its write:\n%s", status)
		}
		for _, line := range []string{accept, strings.Replace(accept, "cfg/web/", "cfg/", 1)} {
			w.expectOutput(line+" --yes", wire.ExitUsage, "Nothing was changed", "failed: cfg/web/size", "--now", fmt.Sprint("rollback cfg/web/ --only ", bad.revision))
		}
		w.expectOutput("rollout accept cfg/web/ --yes", 0, "cfg/web/size", fmt.Sprint("revision ", later.revision))
	})
}

// If this fails, somebody who accepts a harmless write too late is advised to accept the failed one.
func TestLateAcceptLeadsBack(t *testing.T) {
	afterBadPut(t, func(w *world, bad *fleetChange) {
		w.pass(3 * checkInterval)
		later := w.change(&fleetChange{layer: bad.layer, name: "level", method: "put"})
		w.pass(2 * healthyWithin)
		said, _ := w.command("oncall", fmt.Sprint("rollout accept cfg/web/ --yes --revision ", later.revision))
		if strings.Contains(said, "fencekv rollout accept") || !strings.Contains(said, fmt.Sprint("rollback cfg/web/ --only ", bad.revision)) {
			w.t.Errorf("want the rollback, and no accept:\n%s", said)
		}
	})
}

// If this fails, accept gives all instances a value that fails its check, without a question.
func TestAcceptOfCanaryAsks(t *testing.T) {
	afterBadPut(t, func(w *world, bad *fleetChange) {
		m := w.newMachine()
		defer m.kill()
		for _, line := range []string{"rollout accept cfg/web/", fmt.Sprint("rollout accept cfg/web/ --revision ", bad.revision)} {
			var out strings.Builder
			code := w.execute(w.t.Context(), "admin", &cli.App{Dial: m.dial}, &out, line)
			if code != wire.ExitUsage || !strings.Contains(out.String(), "add --yes") {
				w.t.Fatalf("%s exits with %d, want a question:\n%s", line, code, &out)
			}
		}
		w.pass(checkInterval)
		w.expectOutput("rollout status cfg/web/", 0, "2 other consumers wait")
	})
}

// If this fails, the failure of an old rollout looks like that of today's incident.
func TestStatusDropsOldFailure(t *testing.T) {
	inShop(t, func(s *shop) {
		s.merge(badMerge, "").ends(wire.ExitRollout, "the rollout failed")
		s.fencekv("rollout status app/"+s.asAdmin, "", 0, `rolled-back.*\nwhy undone +\S+ fails its health check`)
		time.Sleep(time.Minute)
		s.fencekv("put app/later 1"+s.asAdmin, "", 0, "")
		time.Sleep(time.Minute)
		s.fencekv("rollout status app/"+s.asAdmin, "", 0, `rolled-back.*\n\nCONSUMER`)
	})
}
