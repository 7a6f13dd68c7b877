package httpapi_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

var (
	accessCases     = flag.Int("access.cases", 5_000, "how many requests TestAccessMatrix tries")
	accessSequences = flag.Int("access.sequences", 5, "how many times TestNonInterference sends 200 requests")
)

// scope says what the right to use a route is for.
type scope int

const (
	forKey       scope = iota // the key in the path
	forResource               // the same, but it may end in a slash
	forPrefix                 // all keys that begin with the parameter prefix
	forScope                  // the parameter resource, and everything under it
	forTerraform              // the Terraform state in the path
	forStore
	forNobody // everybody may use it
)

// route is a request in which # is a key.
type route struct {
	request string // method and path
	body    string
	rights  string // any of them is enough; all are needed if they are joined with +
	scope   scope
}

// routes are all requests that a node answers, and the rights that docs/setup/access.md asks for.
var routes = []route{
	{"GET /v1/kv/#", "", "read", forKey},
	{"GET /v1/kv/#?meta", "", "read", forKey},
	{"GET /v1/kv/#?revision=1", "", "read", forKey},
	{"GET /v1/kv/#?consistency=stale", "", "read", forKey},
	{"PUT /v1/kv/#", "1", "write", forKey},
	{"DELETE /v1/kv/#", "", "write", forKey},
	{"GET /v1/kv?prefix=#", "", "read", forPrefix},
	{"HEAD /v1/watch?prefix=#", "", "read", forPrefix},
	{"POST /v1/txn", `{"resource":"#","ops":[{"op":"put","key":"#","value":"1"}]}`, "write", forKey},
	{"POST /v1/txn?dry-run", `{"resource":"#","ops":[{"op":"put","key":"#","value":"1"}]}`, "read", forKey},
	{"GET /v1/history?prefix=#", "", "read", forPrefix},
	{"GET /v1/diff?from=0&prefix=#", "", "read", forPrefix},
	{"POST /v1/rollback/#", `{"to":9007199254740000}`, "read+write", forResource},
	{"POST /v1/rollback/#?dry-run", `{"to":9007199254740000}`, "read", forResource},
	{"POST /v1/erase/#", "", "admin", forKey},
	{"PUT /v1/policies/#", `{"retentionMs":0}`, "admin", forResource},
	{"POST /v1/write-only", `{"keys":["#"]}`, "read write", forKey},
	{"POST /v1/batch", `{"op":"put","key":"#","value":"1"}`, "write", forKey},
	{"POST /v1/acquire/#", `{"holder":"A","ttlMs":1000}`, "lock", forResource},
	{"POST /v1/renew/#", `{"leaseId":"x"}`, "lock", forResource},
	{"POST /v1/release/#", `{"leaseId":"x"}`, "lock", forResource},
	{"POST /v1/revoke/#", "", "admin", forResource},
	{"POST /v1/require/#", "", "admin", forResource},
	{"POST /v1/touch/#", "", "lock", forResource},
	{"PUT /v1/points/#/db", "", "lock", forResource},
	{"GET /v1/locks?prefix=#", "", "read", forPrefix},
	{"GET /v1/locks/#", "", "read", forResource},
	{"GET /v1/timeline/#", "", "read", forResource},
	{"GET /v1/document/#", "", "read", forResource},
	{"GET /v1/config?layer=#x/", "", "read", forPrefix},
	{"GET /v1/rollouts/#", "", "read", forResource},
	{"GET /v1/admission?revision=1&prefix=#", "", "read", forPrefix},
	{"GET /v1/fenced/#", "", "write", forKey},
	{"GET /v1/requests/#?id=x", "", "read", forResource},
	{"POST /v1/seal/#?id=x", "", "write lock admin", forResource},
	{"GET /v1/decisions?resource=#", "", "read", forScope},
	{"GET /v1/terraform/#", "", "read", forTerraform},
	{"GET /v1/terraform/#?history", "", "read", forTerraform},
	{"POST /v1/terraform/#?ID=x", "{}", "read+write+lock", forTerraform},
	{"POST /v1/terraform/#?rollback=1", "", "read+write+lock", forTerraform},
	{"DELETE /v1/terraform/#", "", "read+write+lock", forTerraform},
	{"LOCK /v1/terraform/#", `{"ID":"y"}`, "read+write+lock", forTerraform},
	{"UNLOCK /v1/terraform/#", `{"ID":"x"}`, "lock admin", forTerraform},
	{"HEAD /v1/backup", "", "backup", forStore},
	{"POST /v1/restore", "no backup", "restore", forStore},
	{"GET /v1/access", "", "access audit", forStore},
	{"GET /v1/access/fenced/#", "", "access audit", forStore},
	{"GET /v1/access/issuer-check?name=ci", "", "access", forStore},
	{"POST /v1/access", "{}", "access", forStore},
	{"GET /v1/cluster", "", "members metrics", forStore},
	{"GET /v1/cluster/health", "", "metrics", forStore},
	{"POST /v1/cluster/members", "{}", "members", forStore},
	{"DELETE /v1/cluster/members/n9", "", "members", forStore},
	{"POST /v1/cluster/promote", `{"name":"n9"}`, "members", forStore},
	{"POST /v1/cluster/transfer", "{}", "members", forStore},
	{"POST /v1/upgrade/finalize", "", "members", forStore},
	{"GET /metrics", "", "metrics", forStore},
	{"GET /v1/link", "", "", forNobody},
	{"GET /v1/peer", "", "", forNobody},
	{"GET /v1/status", "", "", forNobody},
	{"GET /v1/openapi.yaml", "", "", forNobody},
	{"GET /healthz", "", "", forNobody},
	{"GET /readyz", "", "", forNobody},
	{"GET /ui/", "", "", forNobody},
	{"GET /ui", "", "", forNobody},
	{"GET /problems/", "", "", forNobody},
}

// compactCalls are the routes that have a second form on a link.
var compactCalls = map[string]link.Call{
	"GET /v1/kv/#":                   {Op: link.Get},
	"GET /v1/kv/#?consistency=stale": {Op: link.Get, Stale: true},
	"PUT /v1/kv/#":                   {Op: link.Put, Value: []byte("1")},
	"DELETE /v1/kv/#":                {Op: link.Delete},
	"POST /v1/acquire/#":             {Op: link.Acquire, Holder: "A", TTLMs: 1000},
	"POST /v1/renew/#":               {Op: link.Renew, LeaseID: "x"},
	"POST /v1/release/#":             {Op: link.Release, LeaseID: "x"},
}

// mayUse is the rule of docs/setup/access.md, as simply as possible. It shares nothing with package fsm.
func mayUse(grants []wire.Grant, r route, key string) bool {
	if first, rest, both := strings.Cut(r.rights, "+"); both {
		return mayUse(grants, route{rights: first, scope: r.scope}, key) && mayUse(grants, route{rights: rest, scope: r.scope}, key)
	}
	rights := strings.Fields(r.rights)
	switch r.scope {
	case forTerraform:
		key = "terraform/" + key + "/.state/"
	case forNobody:
		return true
	case forStore:
		key = ""
	case forPrefix:
		key = key[:strings.LastIndex(key, "/")+1]
	}
	tree, isSchema := strings.CutPrefix(key, "_schema/")
	switch {
	case isSchema && tree != "":
		key = strings.TrimSuffix(tree, "/") + "/"
		if r.rights != "read" {
			rights = []string{"admin"}
		}
	case strings.HasPrefix(key, "_"):
		key = ""
	}
	return slices.ContainsFunc(grants, func(g wire.Grant) bool {
		covered := g.Prefix == "" || g.Prefix == key || strings.HasSuffix(g.Prefix, "/") && strings.HasPrefix(key, g.Prefix)
		return covered && slices.ContainsFunc(rights, func(r string) bool { return slices.Contains(g.Rights, r) })
	})
}

// spellings of keys in a path, with the key that they mean. It is empty if there is none.
var spellings = map[string]string{
	"app/bill/x": "app/bill/x", "app%2Fbill%2Fx": "app/bill/x", "app/bill2/x": "app/bill2/x", "app/bill": "app/bill",
	"app/BILL/x": "app/BILL/x", "app/bill%252Fx": "app/bill%2Fx", "app/web/x": "app/web/x", "app/w%65b/y": "app/web/y",
	"_schema/app/bill": "_schema/app/bill", "_schema/app": "_schema/app", "_schema/app/web/x": "_schema/app/web/x", "_other": "_other",
	"app/bill/": "app/bill/", "app/": "app/",
	"app/bill/../web/x": "", "app/bill/%2e%2e/web/x": "", "app//bill/x": "", "app/./bill/x": "", "app/bill/%00": "", "app/bill/%C0%AFx": "",
}

// If this fails, somebody can read or change what they have no right to, or can't use the rights they
// have. It compares the answers of all routes with a second implementation of the rules.
func TestAccessMatrix(t *testing.T) {
	t.Run("HTTP", func(t *testing.T) { checkMatrix(t, nil) })
	t.Run("link", func(t *testing.T) { checkMatrix(t, map[string]*rawLink{}) })
}

func checkMatrix(t *testing.T, links map[string]*rawLink) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		g.links = links
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
			{Name: "anonymous", Grants: []fsm.Grant{{Prefix: "app/web/", Rights: fsm.RightRead}}},
			{Name: "web", Grants: []fsm.Grant{
				{Prefix: "app/web/", Rights: fsm.RightRead | fsm.RightAdmin},
				{Prefix: "app/bill", Rights: fsm.RightLock},
				{Prefix: "terraform/app/", Rights: fsm.RightRead | fsm.RightLock},
				{Prefix: "terraform/app/web/", Rights: fsm.RightWrite},
			}},
		}})
		unknown := wire.NewSecret()
		g.secrets["unknown"] = unknown
		grants := map[string][]wire.Grant{"unknown": nil}
		for _, p := range decode[wire.Access](g.as("ops", "GET", wire.RouteAccess, "")).Principals {
			grants[p.Name] = p.Grants
		}
		for name, groups := range map[string][]string{"kim": {"bill", "web"}, "lee": {"bak", "web", "unmapped"}} {
			g.addPerson(name, groups...)
			for _, group := range groups {
				grants[name] = append(grants[name], grants[group]...)
			}
		}
		g.checkRoutes()
		r := rand.New(rand.NewPCG(1, 2))
		refusals, allowed := make(map[string]string), 0
		for range *accessCases {
			who := pick(r, slices.Sorted(maps.Keys(grants)))
			spelling, route := pick(r, slices.Sorted(maps.Keys(spellings))), pick(r, routes)
			key := spellings[spelling]
			if key != "" && r.IntN(2) == 0 { // it exists or not
				g.node.mu.Lock()
				g.node.apply(fsm.NewCommand(fsm.Request{Author: "ops", Credential: g.secrets["ops"].ID}, &fsm.Put{Key: strings.TrimSuffix(key, "/"), Value: []byte("{}")}))
				g.node.mu.Unlock()
			}
			code := g.try(who, route, spelling, key)
			what := fmt.Sprintf("%s: %s with %s", who, route.request, spelling)
			inPath, inBody := strings.Contains(route.request, "/#"), strings.Contains(route.body, "#")
			slash := strings.HasSuffix(key, "/")
			want := wire.Code("")
			switch {
			case (inPath || inBody) && (key == "" || slash && (route.scope == forKey || route.scope == forTerraform)):
				if code.code != wire.CodeInvalidRequest && code.code != wire.CodeForbidden && code.code != wire.CodeUnauthenticated {
					t.Fatalf("%s: %+v", what, code)
				}
				if inPath && route.request != "PUT /v1/points/#/db" && code.code != wire.CodeInvalidRequest {
					t.Fatalf("%s: %+v", what, code)
				}
				continue
			case key == "" && route.scope != forStore && route.scope != forNobody:
				continue // no key begins like this
			case mayUse(grants[who], route, key):
				allowed++
			case who == "unknown" || who == "anonymous":
				want = wire.CodeUnauthenticated
			default:
				want = wire.CodeForbidden
			}
			if got := code.code; got != want && (want != "" || got == wire.CodeUnauthenticated || got == wire.CodeForbidden) {
				t.Fatalf("%s: %q, want %q", what, code.body, want)
			}
			if want == "" {
				continue
			}
			// The answer does not depend on whether the key exists, or on how it is spelled.
			id := who + " " + route.request + " " + key
			if before, known := refusals[id]; known && before != code.body {
				t.Fatalf("%s: %s, and before %s", what, code.body, before)
			}
			refusals[id] = code.body
		}
		if allowed < *accessCases/20 || len(refusals) < min(500, *accessCases/10) {
			t.Errorf("%d requests allowed, and %d different ones refused", allowed, len(refusals))
		}
	})
}

func pick[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }

// refusal is an answer with its problem, if it has one.
type refusal struct {
	code wire.Code
	body string
}

// try sends a request of a route about a key.
func (g *guarded) try(who string, r route, spelling, key string) refusal {
	method, path, _ := strings.Cut(r.request, " ")
	path = strings.Replace(path, "#", spelling, 1)
	headers := []string{g.bearer(who)}
	if who == "anonymous" {
		headers = nil
	}
	if g.links != nil && g.links[who] == nil {
		g.links[who], _ = g.upgrade(headers...)
	}
	var token []string
	if strings.Contains(path, "/touch/") || strings.Contains(path, "/points/") {
		token = []string{"Fence-Token: 1"}
	}
	var a *answer
	l, body := g.links[who], strings.ReplaceAll(r.body, "#", key)
	switch call, compact := compactCalls[r.request]; {
	case l == nil || !link.Carries(strings.Split(path, "?")[0]):
		a = g.do(method, path, body, append(headers, token...)...)
	case compact && l.lastID%4 != 0:
		call.Key, _ = url.PathUnescape(spelling)
		call.RequestID = fmt.Sprint(who, l.lastID)
		a = l.answer(l.call(call))
	default:
		a = l.answer(l.request(method, path, body, token...))
	}
	if path == wire.RouteBatch && a.status == 200 {
		line := decode[wire.BatchResult](a)
		a.status, a.body, a.header = line.Status, string(line.Answer), http.Header{"Content-Type": {wire.TypeProblem}}
	}
	if a.status < 400 || a.status == 423 { // LOCK answers that with a lock document
		return refusal{}
	}
	return refusal{a.problem().Code, a.body}
}

// checkRoutes makes sure that routes has all that the handler serves.
func (g *guarded) checkRoutes() {
	g.t.Helper()
	tested := make(map[string]bool)
	for _, r := range routes {
		method, path, _ := strings.Cut(r.request, " ")
		path, _, _ = strings.Cut(path, "?")
		tested[strings.Replace(method, "HEAD", "GET", 1)+" "+path] = true
	}
	for _, template := range g.handler.Routes() {
		for method := range strings.SplitSeq(g.allowedMethods(template), ", ") {
			path := strings.ReplaceAll(strings.ReplaceAll(template, "{arg:.*}", "#"), "{arg:[^/]*}", "")
			path = strings.Replace(strings.Replace(path, "/points/#", "/points/#/db", 1), "/members/", "/members/n9", 1)
			path = strings.Replace(path, "/ui/#", "/ui/", 1)
			if strings.HasPrefix(path, wire.RouteSignOn) || path == wire.RouteSignOut {
				continue // they need no right, see TestSignOn
			}
			if strings.HasPrefix(path, wire.RouteAbort) || strings.HasPrefix(path, wire.RouteAccept) {
				continue // their rights depend on the rollout, see TestEndRolloutKeepsToRights
			}
			if method != "HEAD" && path != wire.RouteWhoami && path != wire.RouteLogin && path != wire.RoutePolicies && path != wire.RouteRollouts && path != wire.RouteRegistrations && !tested[method+" "+path] {
				g.t.Errorf("%s %s is not tested", method, path)
			}
		}
	}
}

func (g *guarded) allowedMethods(path string) string {
	r := httptest.NewRequest("OPTIONS", strings.ReplaceAll(strings.ReplaceAll(path, "{arg:.*}", "x"), "{arg:[^/]*}", "x"), nil)
	r.Host = "localhost"
	w := httptest.NewRecorder()
	g.handler.ServeHTTP(w, r)
	return w.Header().Get("Allow")
}

// masks hide what the two stores of TestNonInterference may differ in: numbers that the whole store
// shares, and random IDs.
var masks = regexp.MustCompile(`("(?:revision|storeRevision|createRevision|currentRevision|schemaRevision|clockMs|position|token|maxToken|issued|seq|index|newest|oldest|missed|horizon|to|completeFrom|leaseId|at|grantedAt|endedAt|lastAt)":)("[^"]*"|\d+)|(revision|token) \d+`)

func masked(a *answer) string {
	var header strings.Builder
	for _, name := range slices.Sorted(maps.Keys(a.header)) {
		if !slices.Contains([]string{"Fence-Revision", "Etag", "Fence-Token", "Fence-Max-Token", "Content-Length"}, name) {
			fmt.Fprintf(&header, "%s: %s\n", name, a.header.Get(name))
		}
	}
	return fmt.Sprintf("%d\n%s\n%s", a.status, &header, masks.ReplaceAllString(a.body, "$1$3#"))
}

// If this fails, a caller can find out something about keys that they may not read, through a way that
// nobody has thought of. Two stores differ only under app/web/. All answers to bill must be the same.
func TestNonInterference(t *testing.T) {
	for seed := range *accessSequences {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(3, uint64(seed)))
			one, two := newGuarded(t), newGuarded(t)
			for _, g := range []*guarded{one, two} {
				g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: []fsm.Grant{
					{Prefix: "app/bill/", Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock | fsm.RightAdmin},
				}}}})
				g.as("ops", "PUT", "/v1/kv/app/bill/x", "1", "Idempotency-Key: a").is(201, wire.Applied)
				g.as("ops", "PUT", "/v1/kv/_schema/app/bill/n", `{"type":"integer"}`, "Idempotency-Key: b").is(201, wire.Applied)
			}
			compare := func(request, body string, headers ...string) {
				t.Helper()
				method, path, _ := strings.Cut(request, " ")
				a, b := masked(one.as("bill", method, path, body, headers...)), masked(two.as("bill", method, path, body, headers...))
				if a != b {
					t.Fatalf("seed %d: %s %s differs:\n%s\n%s", seed, request, body, a, b)
				}
			}
			for i := range 200 {
				if r.IntN(3) == 0 {
					two.disturb(r, i)
				}
				request, body, headers := randomRequest(r, i)
				compare(request, body, headers...)
				if i%20 == 0 {
					resource := sendShared(r, i, one, two)
					for _, target := range []string{
						fmt.Sprintf("requests/%s?id=shared-%d", resource, i), "decisions?resource=app/bill/&limit=1000",
						"locks/app/bill/x", "kv/app/bill/x?meta", "timeline/app/bill/?limit=1000",
					} {
						compare("GET /v1/"+target, "")
					}
					compare(fmt.Sprintf("POST /v1/seal/%s?id=shared-%d", resource, i), "")
				}
			}
		})
	}
}

// sendShared sends a transaction over keys of several owners to both stores, and returns its resource.
// What it does to the keys of bill is the same, and so is the reason if it is refused.
func sendShared(r *rand.Rand, i int, stores ...*guarded) (resource string) {
	resource = pick(r, []string{"app/bill/", "app/bill/x", "app/", "app/other/"})
	bills := pick(r, []string{
		`{"op":"put","key":"app/bill/x","value":"1"}`, `{"op":"check","key":"app/bill/x","ifRevision":1}`, `{"op":"check","key":"app/bill/x"}`,
	})
	fails := r.IntN(3) == 0
	for n, g := range stores {
		var ops []string
		for j := range 1 + 2*n {
			ops = append(ops, fmt.Sprintf(`{"op":"put","key":"app/other/%d-%d","value":"%d"}`, n, j, r.IntN(10_000)))
		}
		ops = append(ops, bills)
		if fails {
			ops = append(ops, fmt.Sprintf(`{"op":"check","key":"app/other/none-%d","ifExists":true}`, n))
		}
		own := resource
		if own == "app/other/" {
			own += fmt.Sprint(n)
		}
		body := fmt.Sprintf(`{"resource":"%s","ops":[%s]}`, own, strings.Join(ops, ","))
		g.as("ops", "POST", wire.RouteTxn, body, fmt.Sprint("Idempotency-Key: shared-", i))
	}
	return resource
}

// disturb changes something under app/web/.
func (g *guarded) disturb(r *rand.Rand, i int) {
	key := "app/web/" + pick(r, []string{"x", "y", "n"})
	id := fmt.Sprint("Idempotency-Key: other-", i)
	switch r.IntN(7) {
	case 0:
		g.as("ops", "DELETE", "/v1/kv/"+key, "", id)
	case 1:
		g.as("ops", "POST", "/v1/acquire/"+pick(r, []string{key, "app/web/"}), `{"holder":"W","ttlMs":60000}`, id)
	case 2:
		g.as("ops", "PUT", "/v1/kv/_schema/app/web/n", `{"type":"integer"}`, id)
	case 3:
		g.as("ops", "POST", "/v1/require/"+key, "", id)
	case 4:
		g.as("ops", "PUT", "/v1/kv/"+key, "1", "Fence-Token: 99", id) // refused
	default:
		g.as("ops", "PUT", "/v1/kv/"+key, fmt.Sprint(i), id)
	}
}

// randomRequest returns a request of bill.
func randomRequest(r *rand.Rand, i int) (request, body string, headers []string) {
	key := func() string {
		return pick(r, []string{"app/bill/x", "app/bill/y", "app/bill/n", "app/bill/x", "app/web/x", "app/web/y", "app/web/n", "app/", "app/web/", "app", "_schema/app/web/n"})
	}
	if r.IntN(4) == 0 {
		op := func() string {
			return pick(r, []string{
				`{"op":"put","key":"` + key() + `","value":"z"}`, `{"op":"check","key":"` + key() + `","ifExists":true}`, `{"op":"delete","key":"` + key() + `"}`,
			})
		}
		body = `{"resource":"app/bill/","ops":[` + op() + `,` + op() + `]}`
		return pick(r, []string{"POST /v1/txn", "POST /v1/txn?dry-run"}), body, []string{fmt.Sprint("Idempotency-Key: ", i)}
	}
	route := pick(r, routes)
	for route.request == "GET /metrics" || strings.Contains(route.request, "revision=") {
		route = pick(r, routes)
	}
	k := key()
	if strings.HasPrefix(route.request, "P") && !strings.Contains(route.request, "/seal/") && !strings.Contains(route.request, "/cluster/") {
		headers = append(headers, fmt.Sprint("Idempotency-Key: ", i))
	}
	if strings.Contains(route.request, "/touch/") || strings.Contains(route.request, "/points/") {
		headers = append(headers, "Fence-Token: 9999") // lower ones may have been issued in one of the stores
	}
	if strings.HasPrefix(route.request, "DELETE /v1/kv") || strings.HasPrefix(route.request, "DELETE /v1/terraform") {
		headers = append(headers, fmt.Sprint("Idempotency-Key: ", i))
	}
	return strings.Replace(route.request, "#", k, 1), strings.ReplaceAll(route.body, "#", k), headers
}
