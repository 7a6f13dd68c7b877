package main

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// withoutToken returns a pipeline for the same store whose commands take their own locks.
func (p *pipeline) withoutToken(addr string) *pipeline {
	return &pipeline{t: p.t, store: p.store, flags: []string{"--addr", addr, "--yes"}}
}

// If this fails, a stalled pipeline leaves its change in the store, or takes back a hotfix of another key.
// That hotfix locks only its own key, so the pipeline's token stays valid.
func TestStalledRolloutLeavesHotfixAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		operator := p.withoutToken(p.store.Nodes[0].URL)
		operator.run("apply - db/", "{host: old, port: 1}", 0, "")
		granted := operator.run("acquire db/ --ttl 1s -o json", "", 0, "")
		p.flags = append(slices.Clone(p.flags[:len(p.flags)-1]), regexp.MustCompile(`"token":(\d+)`).FindStringSubmatch(granted)[1])
		p.atNextChange(func(w http.ResponseWriter, r *http.Request) {
			p.atNextChange(func(w http.ResponseWriter, undo *http.Request) {
				operator.runUntil(t.Context(), "put db/port 2 --wait 1m", "")
				p.node.ServeHTTP(w, undo)
			})
			p.node.ServeHTTP(w, r)
		})
		p.run("apply - db/ --rollout --min-consumers 0 --check false", "host: new", wire.ExitRollout, "the old values are back")
		operator.run("diff - db/ --exit-code", "{host: old, port: 2}", 0, "")
	})
}

// If this fails, a job that waits for the rollout of the same file succeeds after that was undone.
func TestRepeatedRolloutNoticesUndo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		operator := p.withoutToken(p.store.Nodes[0].URL)
		operator.run("apply - db/", "host: bad", 0, "")
		operator.run(`put rollouts/db/@rollout {"phase":"rolling","keys":1}`, "", 0, "")
		undo := sync.OnceFunc(func() { operator.runUntil(t.Context(), "apply - db/", "host: old") })
		front := p.store.Serve(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
				undo()
			}
			p.node.ServeHTTP(w, r)
		})))
		p.withoutToken(front).run("apply - db/ --rollout --min-consumers 0", "host: bad", 4, "db/ has changed")
		operator.run("get db/host", "", 0, "^old")
	})
}

// If this fails, delete --prefix cuts a tree with a schema in two, and the store refuses the first part.
func TestDeletePrefixKeepsTreesWhole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		var file strings.Builder
		for i := range 2010 {
			fmt.Fprintf(&file, "k%d: v\n", i)
		}
		p.run("apply - app/prod/", file.String(), 0, "")
		p.run("apply - app/test/", file.String(), 0, "")
		p.withoutToken(p.store.Nodes[0].URL).run(`put _schema/app/*/@tree {"required":["k0"]}`, "", 0, "")
		p.run("delete --prefix app/", "", 0, "4020 keys")
	})
}

// If this fails, a nearly full quota takes a bad change and then refuses its undo.
func TestRolloutNeedsSpaceForUndo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		operator := p.withoutToken(p.store.Nodes[0].URL)
		const rollout = "apply - app/ --rollout --min-consumers 0 --check false"
		good, bad := "k: "+strings.Repeat("g", 4000), "k: "+strings.Repeat("b", 4000)
		operator.run("policy set app/ --retention 90d --max-bytes 10KiB", "", 0, "")
		p.run("apply - app/", good, 0, "")
		p.run(rollout, bad, wire.ExitRollout, "the old values are back")
		p.run("diff - app/ --exit-code", good, 0, "")

		// The record of a failure is no undo, so it needs space.
		operator.run("policy set rollouts/web/ --max-bytes 1KiB", "", 0, "")
		operator.run(strings.Replace(rollout, "app/", "web/", 1), bad, wire.ExitUsage, `(?s)no space to undo.*quota of 1024 bytes.*Nothing was changed`)

		// Without a retention, earlier values give way.
		operator.run("policy set db/ --max-bytes 5KiB", "", 0, "")
		operator.run("apply - db/", good, 0, "")
		operator.run(strings.Replace(rollout, "app/", "db/", 1), bad, wire.ExitRollout, "the old values are back")

		// The space can also run out during the rollout.
		operator.run("policy set app/ --max-bytes 1MiB", "", 0, "")
		p.atNextChange(func(w http.ResponseWriter, r *http.Request) {
			p.atNextChange(func(w http.ResponseWriter, undo *http.Request) {
				operator.runUntil(t.Context(), "policy set app/ --max-bytes 1KiB", "")
				p.node.ServeHTTP(w, undo)
			})
			p.node.ServeHTTP(w, r)
		})
		p.run(rollout, bad, wire.ExitServer, `(?s)Make space first.*fencekv rollout abort app/ --revision \d+`)
	})
}

// If this fails, the advice for a stuck first rollout of a tree is refused.
func TestUndoOfFirstRollout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		operator := p.withoutToken(p.store.Nodes[0].URL)
		previous := regexp.MustCompile(`"revision":(\d+)`).FindStringSubmatch(operator.run("put other 1 -o json", "", 0, ""))[1]
		operator.run("put other 2", "", 0, "")
		p.run("put app/k 1", "", 0, "")
		operator.run(`put rollouts/app/@rollout {"phase":"rolling","keys":1,"previous":`+previous+`,"token":`+p.flags[len(p.flags)-1]+`}`, "", 0, "")
		advice := operator.run("rollout status app/", "", wire.ExitRollout, "To undo it: ")
		operator.run(advisedUndo.FindStringSubmatch(advice)[1], "", 0, "aborted")
		operator.run("get app/k", "", wire.ExitNotFound, "")
	})
}
