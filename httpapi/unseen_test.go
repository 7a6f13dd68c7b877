package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// unseenSite has the principal web, which may read app/ and not report.
type unseenSite struct{ *guarded }

func newUnseenSite(t *testing.T) unseenSite {
	s := unseenSite{newGuarded(t)}
	s.node.do(t, &fsm.Raise{Level: fsm.KnownLevel()})
	s.grant("web", readsApp)
	return s
}

var readsApp = fsm.Grant{Prefix: "app/", Rights: fsm.RightRead}

// grant replaces the grants of a principal, which may be new.
func (s unseenSite) grant(name string, grants ...fsm.Grant) {
	secret := wire.NewSecret()
	s.secrets[name] = secret
	s.change(&fsm.ChangeAccess{
		Principals:  []fsm.Principal{{Name: name, Grants: grants}},
		Credentials: []fsm.Credential{{ID: secret.ID, Principal: name, Sum: secret.Sum}},
	})
}

// reportRequest returns the acquire with which clients report.
func reportRequest(layers ...string) (target, body string) {
	report, _ := json.Marshal(wire.ConsumerReport{Name: "x", Prefixes: layers, State: wire.ConsumerHealthy})
	return "/v1/acquire/rollouts/" + layers[len(layers)-1] + "@consumers/1", fmt.Sprintf(`{"holder":"x","ttlMs":15000,"value":%q}`, report)
}

func (s unseenSite) report(name string, layers ...string) *answer {
	target, body := reportRequest(layers...)
	return s.as(name, "POST", target, body)
}

// shows compares the layers and principals that a viewer gets from a route of rollouts.
func (s unseenSite) shows(viewer, path, want string) {
	s.t.Helper()
	var page struct{ Unseen []wire.UnseenConsumer }
	if err := json.Unmarshal([]byte(s.as(viewer, "GET", wire.RouteRollouts+path, "").is(200, "").body), &page); err != nil {
		s.t.Fatal(err)
	}
	var got []string
	for _, c := range page.Unseen {
		got = append(got, c.Prefix+"="+c.Principal)
	}
	equal(s.t, "unseen for "+viewer+" at "+path, want, strings.Join(got, " "))
}

func (s unseenSite) measures(lines ...string) {
	s.t.Helper()
	body := s.as("ops", "GET", "/metrics", "").body
	for _, line := range lines {
		equal(s.t, line, true, strings.Contains(body, "\nfencekv_"+line+"\n"))
	}
}

// If this fails, a rollout of a shared layer says nothing of a service that it can't see, or warns forever.
func TestUnseenUntilGrantOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUnseenSite(t)
		for range 2 {
			s.report("web", "app/all/", "app/web/").fails(wire.CodeForbidden)
			time.Sleep(9 * time.Minute)
			s.shows("ops", "/app/all/", "app/all/=web")
		}
		s.shows("ops", "/app/", "app/all/=web app/web/=web")
		s.shows("ops", "/app/all/db/", "app/all/=web")
		s.shows("ops", "/app/bill/", "")
		s.measures("unseen_trees 2", `unseen_principals{prefix="app/all/"} 1`, "http_body_bytes 0")
		status := decode[wire.RolloutStatus](s.as("ops", "GET", "/v1/rollouts/app/all/", ""))
		equal(t, "state", wire.RolloutUnwatched, status.State)
		time.Sleep(time.Minute)
		s.shows("ops", "", "")

		l, _ := s.upgrade(s.bearer("web"))
		target, body := reportRequest("app/all/", "app/web/")
		equal(t, "status on a link", 403, l.answer(l.request("POST", target, body, "Request-Id: unseen-1")).status)
		s.grant("web", readsApp, fsm.Grant{Prefix: "app/all/", Rights: fsm.RightRollout})
		s.shows("ops", "", "app/all/=web app/web/=web")
		s.grant("web", readsApp, fsm.Grant{Prefix: "app/web/", Rights: fsm.RightRollout})
		s.shows("ops", "", "")
		s.measures("unseen_trees 0")
	})
}

// If this fails, a mere reader learns the names of principals, or a pipeline does not.
func TestUnseenNamesNeedRolloutOrAudit(t *testing.T) {
	s := newUnseenSite(t)
	s.grant("api", readsApp, fsm.Grant{Prefix: "rollouts/", Rights: fsm.RightLock}) // refused only for its key
	s.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: fsm.Anonymous, Grants: []fsm.Grant{readsApp}}}})
	s.report("web", "app/all/").fails(wire.CodeForbidden)
	s.report("api", "app/all/", "app/api/").fails(wire.CodeForbidden)
	s.report("", "app/all/").fails(wire.CodeUnauthenticated)
	const names = "app/all/=anonymous app/all/=api app/all/=web"
	for grant, want := range map[fsm.Grant]string{
		{Rights: fsm.AllRights &^ fsm.RightAccess}:      "app/all/= app/api/=",
		{Rights: fsm.RightMetrics}:                      "",
		{Rights: fsm.RightAudit}:                        names + " app/api/=api",
		{Prefix: "app/all/", Rights: fsm.RightRollout}:  names,
		{Prefix: "app/bill/", Rights: fsm.RightRollout}: "",
	} {
		s.grant("viewer", grant)
		s.shows("viewer", "", want)
	}
	s.shows("web", "/app/all/", "app/all/=")
	var commands []string
	for _, c := range decode[wire.RolloutStatus](s.as("ops", "GET", "/v1/rollouts/app/all/", "")).Unseen {
		commands = append(commands, c.Command)
	}
	equal(t, "commands", []string{"", "fencekv access grant api app/api/ rollout", "fencekv access grant web app/all/ rollout"}, commands)
}

// If this fails, a caller causes warnings about the trees of others, or a bad body changes its refusal.
func TestUnseenIgnoresBadReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUnseenSite(t)
		target, _ := reportRequest("app/web/")
		r := httptest.NewRequest("POST", "http://localhost"+target, unreadable{t})
		r.Header = headerOf([]string{s.bearer("bill")})
		s.handler.ServeHTTP(httptest.NewRecorder(), r)
		s.report("", "app/web/").fails(wire.CodeUnauthenticated)
		s.as("web", "POST", "/v1/acquire/app/web/", "{}").fails(wire.CodeForbidden)
		s.shows("ops", "", "")

		s.report("web", "other/", "", "app/\x1b/", "app/"+strings.Repeat("x", 600), "app/web/").fails(wire.CodeForbidden)
		for _, body := range []string{"", "{", "{}", `{"value":"["}`, strings.Repeat(" ", 100_000)} {
			s.as("web", "POST", target, body).fails(wire.CodeForbidden)
		}
		l, _ := s.upgrade(s.bearer("web"))
		start := time.Now()
		equal(t, "status without a body", 403, l.answer(l.announce("POST", target, 10, "Request-Id: unseen-1")).status)
		equal(t, "refused in time", true, time.Since(start) < 3*time.Second)
		s.shows("ops", "", "app/web/=web")
	})
}

// If this fails, refused reports fill a node's memory, or one principal hides all others.
func TestUnseenIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUnseenSite(t)
		follow576 := func(name string) {
			s.grant(name, readsApp)
			for report := range 9 {
				var layers []string
				for i := range 64 {
					layers = append(layers, fmt.Sprintf("app/%s/%d/%d/", name, report, i))
				}
				s.report(name, layers...).fails(wire.CodeForbidden)
			}
		}
		follow576("first")
		s.measures("unseen_trees 512", "unseen_dropped_total 64")
		for i := range 8 {
			follow576(fmt.Sprint("p", i))
		}
		s.measures("unseen_trees 4096")
		equal(t, "not listed", 3996, decode[wire.Rollouts](s.as("ops", "GET", "/v1/rollouts", "")).MoreUnseen)
		time.Sleep(10 * time.Minute)
		s.report("web", "app/web/")
		s.shows("ops", "", "app/web/=web")
	})
}
