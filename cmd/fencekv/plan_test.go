package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// pipeline runs commands with a token of app/, through a proxy that can disturb one change. It
// needs a bubble.
type pipeline struct {
	t      *testing.T
	store  *bubble.Cluster
	flags  []string
	plan   string                           // the file for PLAN
	meddle atomic.Pointer[http.HandlerFunc] // handles the next change instead of node
	node   http.Handler
}

func newPipeline(t *testing.T) *pipeline {
	p := &pipeline{t: t, store: bubble.Start(t, 1), plan: filepath.Join(t.TempDir(), "plan")}
	p.node = p.store.Nodes[0].Proxy()
	front := p.store.Serve(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		changes := !r.URL.Query().Has("dry-run") && (r.URL.Path == wire.RouteTxn || strings.HasPrefix(r.URL.Path, wire.RouteRollback))
		if meddle := p.meddle.Load(); changes && meddle != nil && p.meddle.CompareAndSwap(meddle, nil) {
			(*meddle)(w, r)
			return
		}
		p.node.ServeHTTP(w, r)
	})))
	p.flags = []string{"--addr", front, "--yes"}
	granted := p.run("acquire app/ --ttl 1h -o json", "", 0, "")
	p.flags = append(p.flags, "--fence-token", regexp.MustCompile(`"token":(\d+)`).FindStringSubmatch(granted)[1])
	return p
}

func (p *pipeline) atNextChange(handle http.HandlerFunc) { p.meddle.Store(&handle) }

// run checks the exit code of a command line, and that its output matches a pattern.
func (p *pipeline) run(line, stdin string, want int, pattern string) string {
	p.t.Helper()
	out, code := p.runUntil(p.t.Context(), line, stdin)
	if code != want || !regexp.MustCompile(pattern).MatchString(out) {
		p.t.Fatalf("%s: exit code %d, want %d and %q in:\n%s", line, code, want, pattern, out[max(0, len(out)-2000):])
	}
	return out
}

func (p *pipeline) runUntil(ctx context.Context, line, stdin string) (string, int) {
	args := append(p.flags[:len(p.flags):len(p.flags)], strings.Fields(line)...)
	for i, arg := range args {
		if arg == "PLAN" {
			args[i] = p.plan
		}
	}
	return runSimulated(ctx, p.store, stdin, args...)
}

// interrupt runs a command and interrupts it at its first change, which the node gets if arrives is set.
func (p *pipeline) interrupt(line string, arrives bool) string {
	p.t.Helper()
	ctx, cancel := context.WithCancel(p.t.Context())
	defer cancel()
	over := make(chan struct{})
	defer close(over)
	p.atNextChange(func(_ http.ResponseWriter, r *http.Request) {
		if arrives {
			p.node.ServeHTTP(httptest.NewRecorder(), r)
		}
		cancel()
		<-over
	})
	out, code := p.runUntil(ctx, line, "")
	if code != wire.ExitUnknown {
		p.t.Fatalf("%s: exit code %d after the interrupt:\n%s", line, code, out[max(0, len(out)-2000):])
	}
	return out
}

// If this fails, a key that arrives after the last look of apply doesn't stop a saved plan.
func TestPlanIsCheckedInTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		p.run("diff - app/ --out PLAN", "a: 1", 0, "")
		p.atNextChange(func(w http.ResponseWriter, r *http.Request) {
			p.runUntil(t.Context(), "put app/hot 1 --reason outage", "")
			p.node.ServeHTTP(w, r)
		})
		p.run("apply PLAN", "", 4, `outage +add hot`)
		p.run("get app/a", "", wire.ExitNotFound, "")
	})
}

// If this fails, a plan that was reviewed for staging can be applied to production.
func TestPlanIsForOneCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		staging, production := newPipeline(t), newPipeline(t)
		production.plan = staging.plan
		staging.run("diff - app/ --out PLAN", "a: 1", 0, "")
		production.run("apply PLAN", "", 4, "another cluster")
	})
}

// If this fails, a large plan can't be finished after its pipeline has died.
func TestPlanInPartsContinues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		var file strings.Builder
		for i := range 4010 {
			fmt.Fprintf(&file, "k%d: v\n", i)
		}
		p.run("diff - app/ --out PLAN", file.String(), wire.ExitUsage, "--in-parts")
		p.run("diff - app/ --out PLAN --in-parts", file.String(), 0, "")
		p.interrupt("apply PLAN", true)
		p.run("apply PLAN", "", 0, `(?s)a part of this plan was already applied.*\n10 changes applied`)
		p.run("apply PLAN", "", 0, `no changes: this plan was already applied`)
		p.run("diff - app/ --exit-code", file.String(), 0, "")
	})
}

// If this fails, the advice after an unknown outcome undoes a second change.
func TestRollbackIsRepeatedSafely(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		repeat := func(arrives bool) string {
			return "rollback app/ " + regexp.MustCompile(`--request-id .*`).FindString(p.interrupt("rollback app/", arrives))
		}
		p.run("put app/a 1", "", 0, "")
		p.run("put app/a 2", "", 0, "")
		line := repeat(true)
		p.run(line, "", 0, "already rolled back")
		p.run("put app/a 3", "", 0, "")
		p.run(line, "", 0, "already rolled back")

		line = repeat(false)
		p.run("put app/a 4 --reason newer", "", 0, "")
		p.run(line, "", 4, "newer")
		p.run(repeat(false), "", 0, "1 key rolled back")
		p.run("get app/a", "", 0, "^3\n")
	})
}

// If this fails, a rollback that may have taken effect is reported as refused.
func TestRollbackStaysUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		p.run("put app/a 1", "", 0, "")
		respond := func(w http.ResponseWriter, problem wire.Problem) {
			w.Header().Set(wire.HeaderNode, "n1")
			w.Header().Set("Content-Type", wire.TypeProblem)
			w.WriteHeader(problem.Status)
			_ = json.NewEncoder(w).Encode(problem) // the exit code shows a failure
		}
		p.atNextChange(func(w http.ResponseWriter, _ *http.Request) {
			p.atNextChange(func(w http.ResponseWriter, _ *http.Request) {
				respond(w, wire.Problem{Code: wire.CodeUnauthenticated, Status: http.StatusUnauthorized, Outcome: wire.NotApplied})
			})
			respond(w, wire.Problem{Code: wire.CodeOutcomeUnknown, Status: http.StatusGatewayTimeout, Outcome: wire.Unknown})
		})
		p.run("rollback app/ --request-id undo", "", wire.ExitUnknown, "--request-id undo --request-base")
	})
}
