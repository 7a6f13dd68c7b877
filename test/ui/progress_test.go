//go:build linux

package ui

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

type webSettings struct {
	Workers int    `json:"workers"`
	Host    string `json:"host"`
}

// webService has three real consumers of app/ and secrets/app/. They refuse fewer than one worker, and are sick with 13.
type webService struct {
	t         *testing.T
	instances []*client.LiveConfig[webSettings]
	isBroken  [3]atomic.Bool // the instance is sick with any values
}

func startWebService(t *testing.T, n *harness.Node) *webService {
	t.Helper()
	harness.Await(t, "cluster level 6", func() bool { return n.Status(t).Level >= 6 })
	commit(t, n.Client, "app/", "First values", map[string]string{"workers": "4", "host": "old"})
	c, err := client.New(client.Config{Endpoints: []string{n.URL}, AuthToken: n.Client.Secret})
	check(t, err)
	t.Cleanup(func() { c.Close() })
	service := &webService{t: t}
	for i := range 3 {
		var workers atomic.Int64
		live, err := client.FollowConfig(t.Context(), c, client.ConfigOptions[webSettings]{
			Layers: []string{"app/", "secrets/app/"}, Optional: []string{"secrets/app/"},
			Name: fmt.Sprint("web-", i+1), OnError: func(error) {}, HealthyWithin: 5 * time.Second,
			Check: func(config *webSettings) error {
				if config.Workers < 1 {
					return errors.New("too <b>few</b> workers")
				}
				workers.Store(int64(config.Workers))
				return nil
			},
			Health: func(context.Context) error {
				if workers.Load() == 13 || service.isBroken[i].Load() {
					return errors.New("status <b>503</b>")
				}
				return nil
			},
		})
		check(t, err)
		t.Cleanup(live.Close)
		service.instances = append(service.instances, live)
	}
	harness.Await(t, "three healthy consumers", func() bool { return statusOf(t, n, "app/").Counts.Healthy == 3 })
	return service
}

func statusOf(t *testing.T, n *harness.Node, prefix string) wire.RolloutStatus {
	t.Helper()
	return harness.Decode[wire.RolloutStatus](t, n.Send(t, "GET", "/v1/rollouts/"+prefix, nil, nil))
}

// await waits until some number of instances run with a configuration.
func (s *webService) await(instances int, want webSettings) {
	s.t.Helper()
	harness.Await(s.t, fmt.Sprintf("%d instances with %+v", instances, want), func() bool {
		others := func(live *client.LiveConfig[webSettings]) bool { return *live.Current() != want }
		return len(slices.DeleteFunc(slices.Clone(s.instances), others)) == instances
	})
}

// review opens the editor of the key on screen, and goes to the review of a new number.
func (p *tab) review(number, reason string) {
	p.t.Helper()
	p.press("Edit")
	p.fill("[name=line]", number)
	p.press("Review")
	p.fill("[name=reason]", reason)
}

// If this fails, the console says that a change was applied, and its author never learns that it has failed.
func TestProgressAfterSave(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	service := startWebService(t, n)
	p := open(t, n.URL+"/ui/#/keys?key=app/workers")

	p.review("0", "Save money")
	p.checkLooks("editor-skip")
	p.press("Save")
	p.see("It has failed at its canary", "too <b>few</b> workers")
	p.checkLooks("progress-refused")
	p.press("Roll back")
	p.see("Roll back app/?")
	p.fill("[name=reason]", "it fails")
	p.press("Roll back")
	p.closeResult("The rollback was applied", "It has arrived")
	service.await(3, webSettings{4, "old"})

	p.review("13", "More workers")
	p.press("Save")
	p.see("It is on its way", "has not passed its health check yet: status <b>503</b>")
	p.checkLooks("progress-failing")
	p.see("It has failed at its canary")
	service.await(1, webSettings{13, "old"})
	p.press("Skip the canary")
	p.see("Give app/workers to all consumers?")
	p.fill("[name=reason]", "The check is wrong")
	p.checkLooks("editor-spread")
	p.press("Save")
	service.await(3, webSettings{13, "old"})
	p.closeResult("It has arrived")
}

// If this fails, a kill switch from the console waits for a canary, or an ordinary change skips it.
func TestSkipTheCanary(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	harness.Await(t, "cluster level 6", func() bool { return n.Status(t).Level >= 6 })
	commit(t, n.Client, "app/", "First values", map[string]string{"workers": "4"})
	p := open(t, n.URL+"/ui/#/keys?key=app/workers")
	p.signIn(addPrincipal(t, n, "oncall", "app/", "read", "write", "rollout"))
	submit := func(button string, skips bool) {
		t.Helper()
		if skips {
			p.click("[name=now]")
		}
		p.fill("[name=reason]", "because")
		eval[bool](p, "!performance.clearResourceTimings()")
		p.press(button)
		p.see("was applied")
		if got := n.Entry(t, "app/workers").Now; got != skips {
			t.Errorf("after %s, the write is urgent: %v, want %v", button, got, skips)
		}
		p.await(`performance.getEntriesByType("resource").some(({name}) => name.includes("?write="))`)
		p.await(`document.querySelector("[data-key=progress]").textContent == ""`) // it has no consumers
		p.closeResult()
	}
	p.review("5", "because")
	submit("Save", true)
	p.review("6", "because")
	submit("Save", false)
	p.see("Value of v3")
	p.click(`[aria-label="Roll back to v1"]`)
	submit("Roll back", true)
	p.press("Delete")
	submit("Delete", true)
	p.visit("#/keys?key=app/")
	p.click(`.folder-changes [aria-label^="Roll back"]`)
	p.see("Roll back app/?")
	p.checkLooks("rollback-skip")
	submit("Roll back", true)

	p.press("Sign out")
	p.signIn(addPrincipal(t, n, "dev", "app/", "read", "write"))
	p.visit("#/keys?key=app/workers")
	p.review("7", "because")
	p.see("you need the right “rollout” on app/.")
	p.await(`document.querySelector("[name=now]").disabled`)
	p.checkLooks("editor-skip-denied")
	submit("Save", false)
}
