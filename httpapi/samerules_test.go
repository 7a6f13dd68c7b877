package httpapi_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
)

// If this fails, the kind of connection changes the answers, what is stored, or what the
// operator sees. The same random calls go to two stores.
func TestSameOverBothConnections(t *testing.T) {
	plain, linked := randomSession(t, true), randomSession(t, false)
	equal(t, "over a link", strings.Split(plain, "\n"), strings.Split(linked, "\n"))
	for _, want := range []string{"late write refused", "refusal #", "schema_violation", "too_large", `"replayed":true`, `"deleted":true`, `"continuity":true`} {
		if !strings.Contains(linked, want) {
			t.Errorf("no call led to %s", want)
		}
	}
}

var (
	randomParts = regexp.MustCompile(`[0-9a-f]{32}|http://[0-9.:]+|\{"at":"[^"]*"|"credential":"[^"]*"`)
	counters    = regexp.MustCompile(`(?m)^fencekv_(refusals_total|problems_total|replays_total|http_body_bytes|http_requests_in|request_duration_seconds_count.*(kv|acquire|release)).*`)
)

// randomSession returns all answers, logs and counters of some calls, which are always the same.
func randomSession(t *testing.T, plain bool) string {
	var out, log bytes.Buffer
	var audit auditLines
	g := newGuarded(t, func(c *httpapi.Config) {
		c.AuditLog, c.Logger = &audit, hclog.New(&hclog.LoggerOptions{Output: &log, DisableTime: true})
	})
	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
		{Name: "bill", Grants: []fsm.Grant{{Prefix: "app/", Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock}}, Limits: fsm.PrincipalLimits{Rate: 1e6}},
	}})
	settings := g.node.Settings()
	settings.MaxValue, g.node.age = 2000, time.Second
	g.node.apply(fsm.NewCommand(fsm.Request{}, &fsm.Configure{Settings: settings}))
	server := httptest.NewServer(g.handler)
	defer server.Close()
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, AuthToken: g.secrets["bill"].Text, PlainHTTP: plain})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	record := func(result any, err error) {
		text, _ := json.Marshal([]any{result, err})
		fmt.Fprintf(&out, "%s %T %s\n", text, err, client.CodeOf(err))
	}
	ctx, r := t.Context(), rand.New(rand.NewPCG(1, 2))
	record(c.Put(ctx, "other", nil))
	var lease *client.Lease
	var token uint64
	for i := range 1000 {
		if i == 800 {
			g.as("ops", "PUT", "/v1/kv/_schema/app/k", `{"type":"integer"}`)
		}
		key := pick(r, []string{"app/k", "app/k", "app/locked", "app/locked", "app/ü ?%", "app//k"})
		options := []client.WriteOption{pick(r, []client.WriteOption{
			client.If(client.Exists()), client.If(client.Absent()), client.If(client.AtRevision(r.Uint64N(2))), client.Sequence(1),
			client.Reason(pick(r, []string{" why ", "\xff"})), client.RequestID(pick(r, []string{"a", `"b`})),
			client.ContentType(pick(r, []string{"text/plain", "ü", "application/x-www-form-urlencoded"})),
		})}
		if key == "app/locked" {
			options = append(options, client.Fence(pick(r, []uint64{token, token, token, 0, 1})))
		}
		switch n := r.IntN(10); {
		case n < 4:
			record(c.Put(ctx, key, []byte(pick(r, []string{"", "1", "x", strings.Repeat("1", 2001)})), options...))
		case n < 5:
			record(c.Delete(ctx, key, options...))
		case n < 8:
			record(c.Get(ctx, key, pick(r, [][]client.ReadOption{nil, {client.Stale()}})...))
		case n < 9:
			record(c.History(ctx, key))
		case lease != nil:
			record(nil, lease.Release(ctx))
			lease = nil
		default:
			fence := pick(r, []client.FenceMode{"", client.FenceWrite, "other"})
			lease, err = c.Lock(ctx, "app/locked", client.LockOptions{TTL: time.Hour, Holder: "A", Fence: fence, IfToken: token * r.Uint64N(2)})
			if record(nil, err); err == nil {
				token = lease.Token()
				record(lease.Granted(), nil)
			}
		}
	}
	metrics := counters.FindAllString(g.as("ops", "GET", "/metrics", "").body, -1)
	return randomParts.ReplaceAllString(strings.Join(append(append(metrics, audit.lines...), out.String(), log.String()), "\n"), "#")
}
