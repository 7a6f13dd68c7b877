//go:build linux

package ui

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// stagedStatus is a node with a made-up status of app/. A real one would take many seconds to reach these states.
type stagedStatus struct {
	url    string
	status atomic.Pointer[wire.RolloutStatus]
}

func newStagedStatus(t *testing.T, first *wire.RolloutStatus) *stagedStatus {
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	commit(t, n.Client, "app/", "Raise the limit", map[string]string{"rps": "2500"})
	staged, node := &stagedStatus{}, proxy.HTTP(n.URL)
	staged.status.Store(first)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/v1/rollouts") {
			node.ServeHTTP(w, r)
			return
		}
		s := *staged.status.Load()
		read := func(string) *wire.RolloutStatus { return &s }
		s.Advice = advice.ForStatus(&s, read)
		var response any = s
		if r.URL.Path == "/v1/rollouts" {
			page := &wire.Rollouts{Rollouts: []wire.Rollout{*s.Rollout}, Causes: s.Causes, Trees: []wire.FollowedTree{{
				Prefix: s.Prefix, State: s.State, Counts: s.Counts, Change: s.Change, Untested: s.Untested, HeldBack: s.HeldBack,
			}}}
			advice.AddToList(page, map[string]*wire.Rollout{s.Prefix: s.Rollout}, read)
			response = page
		}
		original := httptest.NewRecorder()
		node.ServeHTTP(original, r)
		maps.Copy(w.Header(), original.Header()) // clients know a node by its headers
		w.Header().Del("Content-Length")
		w.Header().Del("Content-Encoding")
		json.NewEncoder(w).Encode(response)
	}))
	t.Cleanup(front.Close)
	staged.url = front.URL
	return staged
}

// stuckInFirstStage has a healthy canary, and two consumers that are held back.
func stuckInFirstStage() *wire.RolloutStatus {
	at := wire.FormatTime(time.Now().UnixMilli())
	consumer := func(name, state string, held ...uint64) wire.Consumer {
		report := wire.ConsumerReport{Name: name, State: state, Revision: 9, Running: 9, Held: held, RunningHeld: held}
		return wire.Consumer{ConsumerReport: report, At: at}
	}
	return &wire.RolloutStatus{
		Prefix: "app/", State: wire.RolloutStuck, Revision: 9, HeldBy: "app/",
		Counts: wire.ConsumerCounts{Healthy: 1, Waiting: 2}, HeldBack: &wire.HeldBack{Working: 2},
		Consumers: []wire.Consumer{
			consumer("web-1", wire.ConsumerHealthy), consumer("web-2", wire.ConsumerWaiting, 9), consumer("web-3", wire.ConsumerWaiting, 9),
		},
		Change: &wire.LatestChange{State: wire.RolloutStuck, Revision: 9, At: at, Author: "ci", Reason: "Raise the limit", Rollout: true},
		Rollout: &wire.Rollout{
			Prefix: "app/", Phase: wire.PhaseStuck, Holder: "runner-7", Author: "ci", Token: 3, Revision: 9, Previous: 5, Recorded: 9,
			Reason: "Raise the limit", At: at, Stage: &wire.Stage{Sizes: []string{"1"}, Number: 1},
		},
	}
}

// withSickCanary adds a cause that only suspects the change.
func withSickCanary(s *wire.RolloutStatus) *wire.RolloutStatus {
	canary := &s.Consumers[0]
	canary.State, canary.Sick, canary.Running, canary.Reason = wire.ConsumerRefused, true, 5, "fails its health check: no such table"
	s.Counts = wire.ConsumerCounts{Refused: 1, Waiting: 2}
	s.Causes = []wire.Cause{{
		Prefix: "app/", Consumers: 1, Sick: 1, First: *canary,
		Suspects: []wire.SuspectChange{{
			Prefix: "app/", Revision: 9, At: canary.At, Author: "ci", Reason: "Raise the limit",
			Keys: []string{"app/rps"}, Failing: 1, Rollout: &wire.RolloutRef{Prefix: "app/", Phase: wire.PhaseStuck, Revision: 9},
		}},
	}}
	return s
}

// If this fails, on-call gives a bad value to further consumers after an outage.
func TestOnlyCanariesFail(t *testing.T) {
	t.Parallel()
	afterOutage := func(isLasting bool) *wire.RolloutStatus {
		s := withSickCanary(stuckInFirstStage())
		s.Counts.Unrelated, s.Causes[0].NoUndo = 1, "the consumers already failed their health check before the suspected change"
		s.Untested = &wire.Untested{Case: wire.UntestedOutage, Why: "a service failed its health check both before and after the change", Over: true}
		s.HeldBack.SickCanaries, s.HeldBack.Lasting = 1, isLasting
		return s
	}
	node := newStagedStatus(t, afterOutage(false))
	p := open(t, node.url+"/ui/#/overview")
	p.hurry()
	p.see("If the consumers with the change still fail in 20 seconds, revert the change.", "To continue the rollout when the consumers work again", "No undo is advised")
	p.seeNo("Accept")
	p.checkLooks("overview-recovering")

	node.status.Store(afterOutage(true))
	warns := func(picture string) {
		t.Helper()
		p.see("The health check fails in 1 consumer with the change, and passes in the consumers without the change",
			"1 refused · 2 waiting (2 work with the previous values)", "Abort its rollout")
		for _, wrong := range []string{"To continue the rollout", "Accept"} {
			p.seeNo(wrong)
		}
		p.checkLooks(picture)
	}
	warns("overview-canaries")
	p.visit("#/keys?key=app/")
	p.see("web-3")
	warns("rollout-canaries")
}

// If this fails, on-call is called to a rollout that a node takes care of, or looks for the person who has ended it.
func TestNodeContinuesRollout(t *testing.T) {
	t.Parallel()
	unattended := func(continuedBy string) *wire.RolloutStatus {
		s := stuckInFirstStage()
		s.Rollout.Unattended, s.Rollout.ContinuedBy = true, continuedBy
		return s
	}
	node := newStagedStatus(t, unattended(""))
	p := open(t, node.url+"/ui/#/overview")
	p.hurry()
	p.see("1 thing needs attention", "The leader should continue the rollout")
	p.checkLooks("overview-awaits-node")

	node.status.Store(unattended("n2"))
	p.see("Nothing needs attention", "Node n2 continues the rollout", "Nobody has to act", "Abort", "Accept")
	p.checkLooks("overview-continued")

	failing := withSickCanary(unattended("n2"))
	failing.Causes[0].Found, failing.Causes[0].Rollout = true, &wire.RolloutRef{Prefix: "app/", Phase: wire.PhaseStuck, Revision: 9}
	node.status.Store(failing)
	p.see("is about to undo its change", "Node n2 continues the rollout")
	p.seeNo("apply")
	p.checkLooks("overview-continued-failing")

	node.status.Store(unattended("n2"))
	p.visit("#/keys?key=app/")
	p.see("Continuing", "will finish or undo it")
	p.seeNo("Stuck")
	p.checkLooks("rollout-continued")

	refused := stuckInFirstStage()
	refused.Rollout.Obstacle = "its record is too old"
	node.status.Store(refused)
	p.see("No node continues the rollout, because its record is too old", "run the same apply again")
	p.checkLooks("rollout-obstacle")

	for phase, want := range map[string]string{wire.PhaseDone: "was finished by node n2", wire.PhaseRolledBack: "was undone by node n2"} {
		s := stuckInFirstStage()
		s.State, s.Change.State, s.HeldBack = wire.RolloutHealthy, wire.RolloutHealthy, nil
		s.Counts, s.Consumers = wire.ConsumerCounts{Healthy: 1}, s.Consumers[:1]
		s.Rollout.Phase, s.Rollout.EndedBy, s.Rollout.EndedByNode = phase, "node n2", true
		node.status.Store(s)
		p.see(want)
		p.checkLooks("rollout-node-" + phase)
		p.visit("#/overview")
		p.see("Nothing needs attention", "Ended in the last day", want+", because its pipeline was gone")
		p.visit("#/keys?key=app/")
	}
}
