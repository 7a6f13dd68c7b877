package httpapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, somebody whose right was taken away still gets every change, for as long as their
// connection lasts.
func TestWatchEndsWithRight(t *testing.T) {
	for name, c := range map[string]struct {
		code   wire.Code
		status int
		take   func(g *guarded)
	}{
		"credential revoked": {wire.CodeUnauthenticated, 401, func(g *guarded) {
			g.change(&fsm.ChangeAccess{RemoveCredentials: []string{g.secrets["bill"].ID}})
		}},
		"right taken away": {wire.CodeForbidden, 403, func(g *guarded) {
			g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: []fsm.Grant{{Prefix: "app/bill/", Rights: fsm.RightWrite}}}}})
		}},
		"credential expires": {wire.CodeUnauthenticated, 401, func(*guarded) {}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGuarded(t)
				g.network = g.serve()
				secret := g.secrets["bill"]
				if name == "credential expires" {
					soon := time.Now().Add(2 * time.Second).UnixMilli()
					g.change(&fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: secret.ID, Principal: "bill", Sum: secret.Sum, Expires: soon}}})
				}
				etag := g.as("ops", "PUT", "/v1/kv/app/bill/x", "1").is(201, wire.Applied).header.Get("ETag")
				f := g.follow("?prefix=app/bill/&after=0", lines, g.bearer("bill"))
				if e := f.next(); e.Type != wire.WatchChange {
					t.Fatalf("%+v", e)
				}
				polled := make(chan *answer)
				go func() {
					polled <- g.as("bill", "GET", "/v1/kv/app/bill/x?wait=1m", "", "If-None-Match: "+etag)
				}()
				g.awaitWatchers(2)
				// Other changes end neither.
				g.change(&fsm.ChangeAccess{RemovePrincipals: []string{"web"}})
				c.take(g)
				begun := time.Now()
				g.node.do(t, &fsm.Tick{})
				if name != "credential expires" {
					g.as("ops", "PUT", "/v1/kv/app/bill/x", "2").is(200, wire.Applied)
				}
				if e := f.next(); e.Type != wire.WatchEnd || e.Code != c.code || len(e.Changes) > 0 {
					t.Errorf("the watch got %+v", e)
				}
				(<-polled).is(c.status, "").fails(c.code)
				if took := time.Since(begun); took > 2*time.Second {
					t.Errorf("took %s", took)
				}
			})
		})
	}
}

// If this fails, somebody waits for a lock that they will never get, or gets it without the right.
func TestWaitEndsWithRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(time.UnixMilli(fakeStartMs))) // the node checks the expiry too
		g := newGuarded(t)
		g.as("ops", "POST", "/v1/acquire/app/bill/x", `{"holder":"O","ttlMs":60000}`).is(201, wire.Applied)
		wait := func(who string) chan *answer {
			answered := make(chan *answer, 1)
			go func() {
				answered <- g.as(who, "POST", "/v1/acquire/app/bill/x", `{"holder":"B","ttlMs":60000,"waitMs":60000}`)
			}()
			return answered
		}
		queued := func(count int64) {
			t.Helper()
			for end := time.Now().Add(time.Minute); g.queue("app/bill/x") != count; time.Sleep(time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("%d wait", g.queue("app/bill/x"))
				}
			}
		}
		bill := wait("bill")
		queued(1)
		g.change(&fsm.ChangeAccess{RemoveCredentials: []string{g.secrets["bill"].ID}})
		(<-bill).is(401, wire.NotApplied).fails(wire.CodeUnauthenticated)

		soon := wire.NewSecret()
		g.secrets["soon"] = soon
		g.change(&fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: soon.ID, Principal: "bill", Sum: soon.Sum, Expires: time.Now().Add(2 * time.Second).UnixMilli()}}})
		expires, begun := wait("soon"), time.Now()
		queued(1)
		(<-expires).is(504, wire.Unknown) // it may have got the lock in the last moment
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("a wait whose credential was valid for 2s ended after %s", took)
		}
	})
}

func (g *guarded) queue(resource string) int64 {
	state, _ := g.node.Stale()
	return state.QueueLength(resource)
}
