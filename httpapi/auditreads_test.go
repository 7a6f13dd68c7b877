package httpapi_test

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/snapshot"
)

// readCase is a request to the store of plantSecrets. In it, $REVISION is the store's revision, $TOKEN the token of
// the rollout, $LEASE the lease of the key session, and $BACKUP a backup.
type readCase struct {
	request string // method and target
	status  int
	body    string
	header  string
	reveals string // keys that must be logged although the response has no value
	once    bool   // a replay reveals nothing
}

const (
	putSecret  = `{"op":"put","key":"app/secrets/db","value":"hunter2[app/secrets/db]"}`
	checkWrong = `{"op":"check","key":"app/secrets/db","ifRevision":1}`
	guess      = `{"properties":{"db":{"pattern":"^x"}}}`
	liveKeys   = "app/secrets/db app/secrets/large app/secrets/session app/secrets/staged/db"
)

// readCases has at least one request for each endpoint.
var readCases = []readCase{
	{request: "GET /v1/kv/app/secrets/db", status: 200},
	{request: "HEAD /v1/kv/app/secrets/db", status: 200},
	{request: "GET /v1/kv/app%2Fsecrets%2Fdb?consistency=stale", status: 200},
	{request: "GET /v1/kv/app/secrets/db?version=1", status: 200},
	{request: "GET /v1/kv/app/secrets/db?revision=$REVISION", status: 200},
	{request: "GET /v1/kv/app/secrets/gone?version=1", status: 200},
	{request: "GET /v1/kv/app/secrets/gone", status: 404},
	{request: "GET /v1/kv/app/secrets/large", status: 200},
	{request: "GET /v1/kv/app/secrets/db?meta", status: 200},
	{request: "GET /v1/kv/app/secrets/db", status: 304, header: "If-None-Match: *"},
	{request: "GET /v1/kv/app/secrets/db?wait=1m", status: 200, header: `If-None-Match: "1"`},
	{request: "GET /v1/kv/app/plain", status: 200},
	{request: "GET /v1/kv", status: 200},
	{request: "GET /v1/kv", status: 200, header: "Accept: " + link.TypeList},
	{request: "GET /v1/kv?values", status: 200},
	{request: "GET /v1/kv?values&prefix=app/", status: 200, header: "Accept: " + link.TypeList},
	{request: "GET /v1/kv?values&prefix=app/", status: 200, header: "Accept: " + link.TypeTree},
	{request: "GET /v1/kv?values&prefix=app/s&limit=1", status: 200, header: "Accept: " + link.TypeTree2},
	{request: "GET /v1/kv?values&prefix=app/&shallow&consistency=stale", status: 200},
	{request: "GET /v1/kv?values&contains=db&revision=$REVISION", status: 200},
	{request: "GET /v1/kv?values&prefix=app/&mentions=hunter2", status: 200},
	{request: "GET /v1/kv?prefix=app/&mentions=hunter2x", status: 200, reveals: liveKeys + " app/secrets/gone"},
	{request: "GET /v1/document/app/", status: 200},
	{request: "GET /v1/document/app/secrets/?wait=1m", status: 200, header: `If-None-Match: "1"`},
	{request: "GET /v1/document/app/", status: 304, header: "If-None-Match: *"},
	{request: "GET /v1/config?layer=app/", status: 200},
	{request: "GET /v1/config?layer=app/secrets/&layer=app/secrets/staged/&origins&wait=1m", status: 200, header: `If-None-Match: "1"`},
	{request: "GET /v1/config?layer=app/", status: 304, header: "If-None-Match: *"},
	{request: "GET /v1/config?layer=app/&layer=app/none/", status: 404},
	{request: "GET /v1/history?leased", status: 200},
	{request: "GET /v1/diff?from=0", status: 200},
	{request: "GET /v1/diff?from=0&values&leased", status: 200},
	{request: "GET /v1/diff?from=$REVISION&to=0&values&prefix=app/", status: 200},
	{request: "GET /v1/watch?after=0&prefix=app/", status: 200},
	{request: "GET /v1/watch", status: 200, header: "Last-Event-Id: 0"},
	{request: "GET /v1/watch", status: 200},
	{request: "GET /v1/registrations", status: 200},
	{request: "GET /v1/admission?prefix=app/&revision=$REVISION", status: 200},
	{request: "GET /v1/terraform/shop", status: 200},
	{request: "GET /v1/terraform/shop?version=1", status: 200},
	{request: "GET /v1/terraform/shop?history", status: 200},
	{request: "LOCK /v1/terraform/shop", status: 423, body: `{"ID":"b"}`},
	{request: "LOCK /v1/terraform/other", status: 200, body: `{"ID":"b"}`},
	{request: "GET /v1/backup", status: 200},
	{request: "GET /v1/backup?consistency=stale", status: 200},
	{request: "HEAD /v1/backup", status: 200},

	{request: "PUT /v1/kv/app/secrets/db", status: 200, body: "hunter2[app/secrets/db]"},
	{request: "PUT /v1/kv/app/secrets/db", status: 412, body: "x", header: `If-Match: "1"`},
	{request: "PUT /v1/kv/app/secrets/db", status: 412, body: "x", header: "If-None-Match: *"},
	{request: "PUT /v1/kv/_schema/app/secrets/db", status: 201, body: `{"pattern":"^x"}`},
	{request: "PUT /v1/kv/_schema/app/*/@tree", status: 422, body: guess, reveals: liveKeys},
	{request: "DELETE /v1/kv/app/secrets/db", status: 200},
	{request: "DELETE /v1/kv/app/secrets/db", status: 412, header: `If-Match: "1"`},
	{request: "POST /v1/txn", status: 200, body: `{"resource":"app/","ops":[{"op":"check","key":"app/secrets/large","ifExists":true},` + putSecret + `]}`},
	{request: "POST /v1/txn", status: 412, body: `{"resource":"app/","ops":[` + checkWrong + `]}`},
	{request: "POST /v1/txn?dry-run", status: 200, body: `{"resource":"app/","ops":[` + checkWrong + `]}`},
	{request: "POST /v1/txn?dry-run", status: 200, body: fmt.Sprintf(`{"resource":"app/","ops":[{"op":"put","key":"_schema/app/secrets/@tree","value":%q}]}`, guess), reveals: liveKeys},
	{request: "POST /v1/batch", status: 200, body: putSecret},
	{request: "POST /v1/batch", status: 200, body: fmt.Sprintf(`{"op":"put","key":"_schema/app/secrets/@tree","value":%q}`, guess), reveals: liveKeys},
	{request: "POST /v1/rollback/app/secrets/?dry-run", status: 200, body: "{}", reveals: "app/secrets/staged/db"},
	{request: "POST /v1/rollback/app/secrets/", status: 200, body: `{"tokens":[$TOKEN]}`, reveals: "app/secrets/staged/db", once: true},
	{request: "POST /v1/erase/app/secrets/db", status: 200},
	{request: "POST /v1/write-only", status: 200, body: `{"keys":["app/secrets/db"]}`},
	{request: "GET /v1/policies", status: 200},
	{request: "PUT /v1/policies/app/secrets/", status: 200, body: `{"maxKeys":100}`},
	{request: "POST /v1/acquire/app/secrets/db", status: 201, body: `{"holder":"B","ttlMs":1000}`},
	{request: "POST /v1/acquire/app/secrets/session", status: 423, body: `{"holder":"B","ttlMs":1000,"value":"x"}`},
	{request: "POST /v1/renew/app/secrets/session", status: 200, body: `{"leaseId":"$LEASE"}`},
	{request: "POST /v1/release/app/secrets/session", status: 200, body: `{"leaseId":"$LEASE"}`},
	{request: "POST /v1/revoke/app/secrets/session", status: 200},
	{request: "POST /v1/require/app/secrets/db", status: 200},
	{request: "POST /v1/touch/app/secrets/staged/", status: 200, header: "Fence-Token: $TOKEN"},
	{request: "PUT /v1/points/app/secrets/staged//db", status: 201, header: "Fence-Token: $TOKEN"},
	{request: "GET /v1/locks?all", status: 200},
	{request: "GET /v1/locks/app/secrets/session", status: 200},
	{request: "GET /v1/locks/app/secrets/queue", status: 200},
	{request: "GET /v1/fenced/app/secrets/db", status: 200},
	{request: "GET /v1/requests/app/secrets/db?id=rotate", status: 200},
	{request: "POST /v1/seal/app/secrets/db?id=rotate", status: 200},
	{request: "GET /v1/decisions", status: 200},
	{request: "GET /v1/timeline/app/secrets/session", status: 200},
	{request: "GET /v1/rollouts", status: 200},
	{request: "GET /v1/rollouts/app/secrets/staged/?stages", status: 200},
	{request: "POST /v1/abort/app/secrets/staged/", status: 200, body: `{"token":$TOKEN}`, reveals: "app/secrets/staged/db", once: true},
	{request: "POST /v1/accept/app/secrets/staged/", status: 200, body: `{"token":$TOKEN}`},
	{request: "POST /v1/terraform/shop?ID=a", status: 200, body: `{"serial":2}`},
	{request: "POST /v1/terraform/shop?ID=b", status: 409, body: `{"serial":2}`},
	{request: "DELETE /v1/terraform/shop", status: 423},
	{request: "UNLOCK /v1/terraform/shop", status: 200, body: `{"ID":"a"}`},
	{request: "UNLOCK /v1/terraform/shop", status: 409, body: `{"ID":"b"}`},
	{request: "POST /v1/restore?dry-run", status: 200, body: "$BACKUP"},
	{request: "POST /v1/restore", status: 200, body: "$BACKUP"},
	{request: "GET /v1/access", status: 200},
	{request: "POST /v1/access", status: 200, body: `{"removePrincipals":["web"]}`},
	{request: "POST /v1/access/login", status: 401},
	{request: "GET /v1/access/sign-on", status: 200},
	{request: "POST /v1/access/sign-on/begin", body: `{}`, status: 401},
	{request: "POST /v1/access/sign-on/finish", body: `{}`, status: 400},
	{request: "POST /v1/access/sign-out", status: 400},
	{request: "GET /v1/access/issuer-check?name=ci", status: 200},
	{request: "GET /v1/access/fenced/app/secrets/", status: 200},
	{request: "GET /v1/access/whoami", status: 200},
	{request: "GET /v1/cluster", status: 200},
	{request: "GET /v1/cluster/health", status: 200},
	{request: "POST /v1/cluster/members", status: 200, body: `{"name":"n1"}`},
	{request: "DELETE /v1/cluster/members/n3", status: 200},
	{request: "POST /v1/cluster/promote", status: 200, body: `{"name":"n3"}`},
	{request: "POST /v1/cluster/transfer", status: 200, body: "{}"},
	{request: "POST /v1/upgrade/finalize", status: 200},
	{request: "GET /v1/status", status: 200},
	{request: "GET /metrics", status: 200},
	{request: "GET /healthz", status: 200},
	{request: "GET /readyz?verbose", status: 200},
	{request: "GET /v1/openapi.yaml", status: 200},
	{request: "GET /problems/", status: 200},
	{request: "GET /ui", status: 302},
	{request: "GET /ui/", status: 200},
	{request: "GET /v1/link", status: 400}, // its calls are the other cases
	{request: "GET /v1/peer", status: 200},
}

// If this fails, somebody can read a secret without a trace, or the audit log has the secret itself.
func TestEveryReadIsAudited(t *testing.T) {
	declared, called, hadValue := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, e := range newSite(t).handler.Endpoints() {
		declared[e.Name] = e.ReturnsValues
	}
	for _, c := range readCases {
		method, target, _ := strings.Cut(c.request, " ")
		path, _, _ := strings.Cut(target, "?")
		for _, overLink := range []bool{false, true} {
			if overLink && !link.Carries(path) {
				continue
			}
			t.Run(c.request, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					v := plantSecrets(t)
					e, err := v.handler.EndpointOf(method, target)
					if err != nil {
						t.Fatal(err)
					}
					defer time.AfterFunc(time.Second, v.handler.Drain).Stop() // ends a watch
					called[e.Name] = true
					hadValue[e.Name] = v.try(c, e, overLink) || hadValue[e.Name]
				})
			})
		}
	}
	for name := range declared {
		if !called[name] {
			t.Errorf("readCases has no request for %s", name)
		}
	}
	equal(t, "x-values, and the endpoints that have returned a value", declared, hadValue)
}

// try checks the audit log after a request, and after its replay. It reports whether a response had a secret.
func (v *vault) try(c readCase, e httpapi.Endpoint, overLink bool) (hadValue bool) {
	method, target, _ := strings.Cut(v.fill.Replace(c.request), " ")
	body, headers, times := v.fill.Replace(c.body), []string{}, 1
	if c.header != "" {
		headers = append(headers, v.fill.Replace(c.header))
	}
	if e.TakesRequestID {
		headers, times = append(headers, "Idempotency-Key: again"), 2
	}
	send := func() *answer { return v.as("ops", method, target, body, headers...) }
	if overLink {
		l, _ := v.upgrade(v.bearer("ops"))
		send = func() *answer { return l.answer(l.request(method, target, body, headers...)) }
	}
	for i := range times {
		a, what := send(), fmt.Sprintf("%s %s (link %t, copy %d)", c.request, c.header, overLink, i+1)
		if i == 0 && a.status != c.status {
			v.t.Errorf("%s: %d, want %d: %.300s", what, a.status, c.status, a.body)
		}
		if e.Name == "GET "+wire.RouteBackup && a.body != "" {
			a.body = valuesOfBackup(v.t, a.body)
		}
		shown := secretsIn(fmt.Sprint(a.header, a.body))
		hadValue = hadValue || len(shown) > 0
		if i > 0 && c.once {
			c.reveals = ""
		}
		want := sortedSet(append(shown, strings.Fields(c.reveals)...))
		var logged []string
		lines := v.log.takeReads(v.t)
		for _, line := range lines {
			equal(v.t, what, []string{"ops", v.secrets["ops"].ID, method}, []string{line.Principal, line.Credential, line.Method})
			for _, key := range line.Keys {
				if strings.HasPrefix(key, shopKeys) { // a list has the parts of the state
					key = shopKeys
				}
				logged = append(logged, key)
			}
		}
		equal(v.t, what+": keys in the audit log", want, sortedSet(logged))
		if len(lines) > 1 {
			v.t.Errorf("%s has %d lines", what, len(lines))
		}
	}
	return hadValue
}

// vault is a site that audits reads.
type vault struct {
	*guarded
	log  *auditLines
	fill *strings.Replacer // of the variables in a readCase
}

func auditSecrets(log *auditLines) func(*httpapi.Config) {
	return func(c *httpapi.Config) {
		c.AuditLog, c.AuditReads = log, []string{"app/secrets/", "terraform/shop/"}
		c.LogRead = func(line []byte) { log.add("read ", line) }
		c.LogWrite = func(line []byte) { log.add("write ", line) }
	}
}

func newVault(t *testing.T) *vault {
	v := &vault{log: new(auditLines)}
	v.guarded = newGuarded(t, auditSecrets(v.log))
	v.node.do(t, &fsm.Raise{Level: fsm.KnownLevel()})
	return v
}

// secretOf returns a value that names its key, so that secretsIn can tell whose it is.
func secretOf(key string) string { return "hunter2[" + key + "]" }

var plantedSecret = regexp.MustCompile(`hunter2\[([^]]*)]`)

func secretsIn(text string) (keys []string) {
	for _, match := range plantedSecret.FindAllStringSubmatch(text, -1) {
		keys = append(keys, match[1])
	}
	return sortedSet(keys)
}

func sortedSet(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

func (v *vault) write(method, target, body string, headers ...string) *answer {
	v.t.Helper()
	a := v.as("ops", method, target, body, headers...)
	if a.status >= http.StatusMultipleChoices {
		v.t.Fatalf("%s: %s", a.what, a.body)
	}
	return a
}

func (v *vault) put(key string, headers ...string) wire.Written {
	v.t.Helper()
	return decode[wire.Written](v.write("PUT", "/v1/kv/"+key, secretOf(key), headers...))
}

// plantSecrets returns a store with a secret in each place that can have a value.
func plantSecrets(t *testing.T) *vault {
	v := newVault(t)
	v.write("PUT", "/v1/kv/app/plain", "no secret")
	v.put("app/secrets/db")
	v.put("app/secrets/db", "Idempotency-Key: rotate")
	v.put("app/secrets/gone")
	v.write("DELETE", "/v1/kv/app/secrets/gone", "")
	v.write("PUT", "/v1/kv/app/secrets/large", secretOf("app/secrets/large")+strings.Repeat("x", link.MaxValue))
	session := decode[wire.Granted](v.write("POST", "/v1/acquire/app/secrets/session", `{"holder":"A","ttlMs":60000,"value":"hunter2[app/secrets/session]"}`))
	v.write("POST", "/v1/acquire/app/secrets/queue", `{"holder":"A","ttlMs":60000}`)
	v.write("POST", "/v1/acquire/app/secrets/queue", `{"holder":"B","ttlMs":60000,"waitMs":60000,"value":"hunter2[app/secrets/queue]"}`,
		"Idempotency-Key: waits", "Prefer: respond-async, wait=1")

	v.write("LOCK", shop, fmt.Sprintf(`{"ID":"a","Info":%q}`, secretOf(shopKeys)))
	v.write("POST", shop+"?ID=a", fmt.Sprintf(`{"serial":1,"password":%q}`, secretOf(shopKeys)))

	const staged = "app/secrets/staged/"
	previous := v.put(staged + "db").Revision
	token := decode[wire.Granted](v.write("POST", wire.RouteAcquire+staged, `{"holder":"ci","ttlMs":60000}`)).Token
	record := records.Record{
		StoredPhase: wire.PhaseRolling, Token: token, Previous: previous, Yields: true, Stages: &records.Stages{Stage: wire.Stage{Sizes: []string{"1"}, Number: 1}},
	}
	v.write("POST", wire.RouteTxn, fmt.Sprintf(`{"resource":%q,"tokens":[%d],"ops":[{"op":"put","key":%q,"value":%q},{"op":"put","key":%q,"value":%q}]}`,
		staged, token, staged+"db", secretOf(staged+"db")+"2", rollouts.RecordKey(staged), record.Encode()))
	equal(t, "reads by the writes", nil, v.log.takeReads(t))

	backup := v.write("GET", wire.RouteBackup, "")
	v.fill = strings.NewReplacer("$REVISION", backup.header.Get(wire.HeaderRevision), "$TOKEN", fmt.Sprint(token), "$LEASE", session.LeaseID, "$BACKUP", backup.body)
	v.log.take()
	return v
}

func valuesOfBackup(t *testing.T, backup string) (values string) {
	state, _, err := snapshot.Read(strings.NewReader(backup), math.MaxInt32)
	if err != nil {
		t.Fatal(err)
	}
	for e := range state.Entries("", "") {
		for v := range state.Values(e) {
			values += string(v.Data)
		}
	}
	for k := range state.LeaseKeys() {
		values += string(k.Value)
	}
	return values
}

// readLine is a line of the audit log about a read.
type readLine struct {
	Node, Principal, Credential, Address, Method, Route, Code string

	Revision uint64
	Keys     []string
	More     *struct{ First, Last string }
}

// takeReads returns the lines about reads since the last call. No line of any kind may have a secret.
func (l *auditLines) takeReads(t *testing.T) (reads []readLine) {
	t.Helper()
	for _, text := range l.take() {
		if strings.Contains(text, "hunter2") {
			t.Errorf("the audit log has a secret: %s", text)
		}
		if text, isRead := strings.CutPrefix(text, "read "); isRead {
			var line readLine
			if err := json.Unmarshal([]byte(text), &line); err != nil || line.Code != "values_read" || strings.Count(text, "\n") != 1 {
				t.Fatalf("%q: %v", text, err)
			}
			reads = append(reads, line)
		}
	}
	return reads
}
