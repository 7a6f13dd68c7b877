package httpapi_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, somebody without a credential keeps a node busy with refusals, or keeps out those who
// have one, even at the same address.
func TestFailedCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t, func(c *httpapi.Config) {
			c.MaxFailures = 0 // the default
			c.MaxRequests = 200
		})
		burst := func(address string, requests int) (statuses map[int]int) {
			var mu sync.Mutex
			var all sync.WaitGroup
			statuses = map[int]int{}
			for i := range requests {
				// Each has a place until it is refused. So a group must fit beside the 100 that an address may keep.
				if i%50 == 0 {
					synctest.Wait() // the earlier ones wait for their answers, and must take no place meanwhile
				}
				all.Go(func() {
					r := httptest.NewRequest("GET", "/v1/kv/k", nil)
					r.Host, r.RemoteAddr = "localhost", address
					r.Header.Set("Authorization", "Bearer "+wire.NewSecret().Text)
					w := httptest.NewRecorder()
					g.handler.ServeHTTP(w, r)
					if w.Code == http.StatusTooManyRequests && w.Header().Get("Retry-After") != "1" {
						t.Errorf("headers %v", w.Header())
					}
					mu.Lock()
					defer mu.Unlock()
					statuses[w.Code]++
				})
			}
			synctest.Wait()
			g.as("ops", "GET", "/v1/kv", "").is(200, "") // from 192.0.2.1, while all the others wait
			all.Wait()
			return statuses
		}
		limited := map[int]int{401: 10, 429: 40}
		equal(t, "one address", limited, burst("192.0.2.1:1", 50))
		equal(t, "another address", limited, burst("192.0.2.2:1", 50))
		equal(t, "IPv6", limited, burst("[2001:db8::1]:1", 50))
		equal(t, "the same network", map[int]int{429: 50}, burst("[2001:db8::2]:1", 50))
		time.Sleep(time.Second)
		equal(t, "a second later, a thousand", map[int]int{401: 10, 429: 990}, burst("192.0.2.1:1", 1000))
	})
}

// If this fails, one principal can use up a node, so that the others can't work.
func TestPrincipalLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		all := []fsm.Grant{{Rights: everything}}
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
			{Name: "bill", Grants: all, Limits: fsm.PrincipalLimits{InFlight: 1, Watches: 1}}, {Name: "web", Grants: all},
		}})
		refused := func(a *answer, limit string, bound int64) {
			t.Helper()
			p := a.is(429, wire.Outcome(a.header.Get(wire.HeaderOutcome))).has("Retry-After", "1").fails(wire.CodeTooManyRequests)
			if p.Limit != limit || p.Bound != bound || !strings.Contains(p.Detail, "bill") {
				t.Errorf("%+v", p)
			}
		}
		lease := decode[wire.Granted](g.as("bill", "POST", "/v1/acquire/l", `{"holder":"B","ttlMs":60000}`).is(201, wire.Applied)).LeaseID

		// A body on its way is a request that the node handles.
		body, sender := io.Pipe()
		sent := make(chan int)
		send := func(method, path string) {
			r := httptest.NewRequest(method, path, body)
			r.Host, r.ContentLength = "localhost", 1
			r.Header.Set("Authorization", "Bearer "+g.secrets["bill"].Text)
			w := httptest.NewRecorder()
			g.handler.ServeHTTP(w, r)
			sent <- w.Code
		}
		go send("POST", "/v1/renew/l")
		synctest.Wait()
		g.as("bill", "GET", "/v1/kv", "").is(200, "") // renewals count separately
		sender.Close()
		<-sent
		body, sender = io.Pipe()
		go send("PUT", "/v1/kv/k")
		synctest.Wait()
		refused(g.as("bill", "GET", "/v1/kv/k", ""), "inFlight", 1)
		g.as("web", "GET", "/v1/kv", "").is(200, "")
		g.as("bill", "POST", "/v1/renew/l", `{"leaseId":"`+lease+`"}`).is(200, wire.Applied)
		sender.Write([]byte("1"))
		if status := <-sent; status != 201 {
			t.Errorf("the first request got %d", status)
		}

		// Callers who wait count elsewhere.
		waited := make(chan *answer, 2)
		current := g.as("bill", "GET", "/v1/kv/k", "").is(200, "").header.Get("ETag")
		go func() { waited <- g.as("bill", "GET", "/v1/kv/k?wait=30s", "", "If-None-Match: "+current) }()
		synctest.Wait() // until then, it counts as a request
		go func() { waited <- g.as("bill", "POST", "/v1/acquire/l", `{"holder":"C","ttlMs":60000,"waitMs":30000}`) }()
		synctest.Wait()
		refused(g.as("bill", "GET", "/v1/watch", ""), "watches", 1)
		g.as("bill", "GET", "/v1/kv/k", "").is(200, "")
		for range 2 {
			if a := <-waited; a.status == 429 || a.status == 400 {
				t.Errorf("%s: %s", a.what, a.body)
			}
		}

		metrics := g.as("web", "GET", "/metrics", "").is(200, "").body
		for _, limit := range []string{"inFlight", "watches"} {
			if !strings.Contains(metrics, `fencekv_principal_refusals_total{limit="`+limit+`",principal="bill"} 1`) {
				t.Errorf("the metrics have no refusal for %s", limit)
			}
		}
	})
}

// If this fails, one principal can send so many writes at once that all others have to wait, or gets
// errors for a short burst.
func TestWritesAreSpreadOverTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		all := []fsm.Grant{{Rights: everything}}
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
			{Name: "bill", Grants: all, Limits: fsm.PrincipalLimits{Rate: 20}}, {Name: "web", Grants: all},
		}})
		lease := decode[wire.Granted](g.as("web", "POST", "/v1/acquire/l", `{"holder":"W","ttlMs":60000}`).is(201, wire.Applied)).LeaseID
		g.as("web", "PUT", "/v1/kv/k", "1").is(201, wire.Applied)
		burst := func() (statuses map[int]int, took time.Duration) {
			answers, began := make(chan *answer, 50), time.Now()
			for range cap(answers) {
				go func() { answers <- g.as("bill", "PUT", "/v1/kv/k", "1") }()
			}
			synctest.Wait()
			if time.Since(began) == 0 { // bill's writes wait
				g.as("web", "PUT", "/v1/kv/k", "1").is(200, wire.Applied)
				g.as("web", "POST", "/v1/renew/l", `{"leaseId":"`+lease+`"}`).is(200, wire.Applied)
				g.as("bill", "GET", "/v1/kv/k", "").is(200, "")
			}
			statuses = map[int]int{}
			for range cap(answers) {
				a := <-answers
				if a.status == 429 {
					if p := a.has("Retry-After", "1").fails(wire.CodeTooManyRequests); p.Limit != "rate" || p.Bound != 20 {
						t.Errorf("%+v", p)
					}
				}
				statuses[a.status]++
			}
			return statuses, time.Since(began)
		}
		// Two are ahead of the rate, and one is due now. All others wait, but none for more than a second.
		statuses, took := burst()
		equal(t, "a burst", map[int]int{200: 23, 429: 27}, statuses)
		if took < time.Second || took > 2*time.Second {
			t.Errorf("the burst took %s", took)
		}
		g.change(&fsm.ChangeAccess{Control: fsm.SwitchOff})
		statuses, _ = burst()
		equal(t, "a burst without access control", map[int]int{200: 50}, statuses)
	})
}

// auditLines is an audit log in memory.
type auditLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *auditLines) add(kind string, line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, kind+string(line))
}

func (l *auditLines) Change(line []byte)  { l.add("change ", line) }
func (l *auditLines) Refusal(line []byte) { l.add("refusal ", line) }
func (l *auditLines) Dropped() uint64     { return 7 }

// take returns the lines since the last call.
func (l *auditLines) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.lines
	l.lines = nil
	return lines
}

// If this fails, nobody finds out who has changed what others may do, or who has tried to.
func TestAuditLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(auditLines)
		g := newGuarded(t, func(c *httpapi.Config) { c.AuditLog = log })
		id := func(name string) string { return g.secrets[name].ID }
		unknown := wire.NewSecret()
		g.as("ops", "POST", "/v1/acquire/app/x", `{"holder":"A","ttlMs":60000}`).is(201, wire.Applied)
		backup := g.as("ops", "GET", "/v1/backup", "").is(200, "").body
		g.as("ops", "POST", "/v1/cluster/members", `{"name":"n1"}`).is(200, wire.Applied) // a member already
		equal(t, "everyday work", nil, log.take())
		for _, c := range []struct {
			do   func() *answer
			want string // without at, node and address
		}{
			{func() *answer { return g.do("GET", "/v1/kv?prefix=a", "") }, `refusal "principal":"anonymous","method":"GET","route":"/v1/kv","code":"unauthenticated"`},
			{
				func() *answer { return g.do("PUT", "/v1/kv/app/x", "value", "Authorization: Bearer "+unknown.Text) },
				`refusal "credential":"` + unknown.ID + `","method":"PUT","route":"/v1/kv/","key":"app/x","code":"unauthenticated"`,
			},
			{
				func() *answer { return g.as("web", "PUT", "/v1/kv/app/%22x", "value") },
				`refusal "principal":"web","credential":"` + id("web") + `","method":"PUT","route":"/v1/kv/","key":"app/\"x","code":"forbidden"`,
			},
			{
				func() *answer {
					return g.as("bill", "POST", "/v1/txn", `{"resource":"app/bill/","ops":[{"op":"put","key":"app/web/x","value":"value"}]}`)
				},
				`refusal "principal":"bill","credential":"` + id("bill") + `","method":"POST","route":"/v1/txn","key":"app/web/x","code":"forbidden"`,
			},
			{
				func() *answer { return g.as("ops", "POST", "/v1/revoke/app/x", "") },
				`change "principal":"ops","credential":"` + id("ops") + `","method":"POST","route":"/v1/revoke/","key":"app/x","code":"revoked","revision":R`,
			},
			{
				func() *answer {
					return g.as("ops", "POST", "/v1/access", `{"removeCredentials":["`+id("bak")+`"],"principals":[{"name":"new","grants":[]}]}`)
				},
				`change "principal":"ops","credential":"` + id("ops") + `","method":"POST","route":"/v1/access","names":["` + id("bak") + `","new"],"code":"access_changed","revision":R`,
			},
			{
				func() *answer { return g.as("ops", "DELETE", "/v1/cluster/members/n3", "") },
				`change "principal":"ops","credential":"` + id("ops") + `","method":"DELETE","route":"/v1/cluster/members/","key":"n3","code":"recorded"`,
			},
			{
				func() *answer { return g.as("ops", "POST", "/v1/restore", backup) },
				`change "principal":"ops","credential":"` + id("ops") + `","method":"POST","route":"/v1/restore","code":"restored","revision":R`,
			},
		} {
			a := c.do()
			lines := log.take()
			if len(lines) != 1 {
				t.Fatalf("%s: %d lines %q", a.what, len(lines), lines)
			}
			kind, rest, _ := strings.Cut(lines[0], `{"at":"`)
			_, rest, _ = strings.Cut(rest, `","node":"n1",`)
			got := kind + strings.Replace(strings.TrimSuffix(rest, "}\n"), `"address":"192.0.2.1",`, "", 1)
			if before, revision, found := strings.Cut(got, `"revision":`); found && revision != "0" {
				got = before + `"revision":R`
			}
			equal(t, a.what, c.want, got)
		}

		// Strangers can't fill the disk with long lines.
		long := strings.Repeat("x", 8000)
		g.do("POST", "/v1/cluster/members", `{"name":"`+long+`"}`).is(401, wire.NotApplied)
		g.do("DELETE", "/v1/cluster/members/"+long, "").is(401, wire.NotApplied)
		if size := len(strings.Join(log.take(), "")); size > 2000 {
			t.Errorf("two lines have %d bytes", size)
		}

		// Who hangs up early can't hide a change.
		g.node.failWith(io.ErrUnexpectedEOF)
		g.as("ops", "POST", "/v1/require/app/x", "").is(504, wire.Unknown)
		if lines := log.take(); len(lines) != 1 || !strings.Contains(lines[0], `"key":"app/x","code":"outcome_unknown"`) {
			t.Errorf("%q", lines)
		}
		g.node.failWith(nil)
		if a := g.as("ops", "GET", "/metrics", ""); !strings.Contains(a.body, "\nfencekv_audit_lines_dropped_total 7\n") {
			t.Error("the metrics don't say that lines are missing")
		}
	})
}

// If this fails, the audit log names another node where it should name the client.
func TestAuditLogOfForwardedRequest(t *testing.T) {
	log := new(auditLines)
	audited := func(c *httpapi.Config, _ *http.Server) { c.AuditLog = log }
	var hosts proxy.Hosts
	leader, follower := newHouse(t, "n1", audited), newHouseOn(t, "n2", hosts.Listen(t), listen(t), audited)
	follower.node.follow(cluster.Peer{Name: "n1", HTTPAddress: leader.url})
	follower.node.through, follower.node.reach = leader.node, leader.forwarded
	r, err := http.NewRequestWithContext(t.Context(), "DELETE", follower.url+"/v1/cluster/members/n3", nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := (&http.Transport{DialContext: hosts.From("127.0.0.9"), DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	if lines := log.take(); len(lines) != 1 || !strings.Contains(lines[0], `"node":"n1","address":"127.0.0.9"`) {
		t.Errorf("%d %q", answer.StatusCode, lines)
	}
}
