package httpapi_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the log does not tell who wrote late and why that was refused, or it shows the value.
func TestLateWriteIsLogged(t *testing.T) {
	var log strings.Builder
	s := newSite(t, func(c *httpapi.Config) { c.Logger = hclog.New(&hclog.LoggerOptions{Output: &log, DisableTime: true}) })
	first := s.acquire("app/", "A")
	s.do("POST", "/v1/release/app/", `{"leaseId":"`+first.LeaseID+`"}`)
	s.do("PUT", "/v1/kv/app/x", "value", "Fence-Token: 1", "Idempotency-Key: one").fails(wire.CodeTokenRetired)
	s.acquire("app/", "B token=9")
	s.do("PUT", "/v1/kv/app/x", "value", "Fence-Token: 2").is(201, wire.Applied)
	s.do("PUT", "/v1/kv/app/x", "value").fails(wire.CodeTokenRequired)
	s.do("PUT", "/v1/kv/app/x", "value", "Fence-Token: 1", "Idempotency-Key: two").fails(wire.CodeStaleOwner)
	s.do("POST", "/v1/revoke/app/", "")
	s.do("POST", "/v1/acquire/app/", `{"holder":"A","ttlMs":1000,"ifToken":1}`).fails(wire.CodeStaleOwner) // no write

	const caller = ` principal=anonymous address=192.0.2.1 enforced_cause=issue`
	want := `[WARN]  http: late write refused: code=token_retired op=put resource="app/x" token=1 max_token=1 issued=1 revision=2` +
		` request_id="one"` + caller + ` enforced_holder="A" enforced_resource="app/" enforced_revision=1 enforced_at=TIME` + "\n" +
		`[WARN]  http: late write refused: code=stale_owner op=put resource="app/x" token=1 max_token=2 issued=2 revision=4` +
		` request_id="two"` + caller + ` enforced_holder="B token=9" enforced_resource="app/" enforced_revision=3 enforced_at=TIME` + "\n"
	equal(t, "log", want, regexp.MustCompile(`\d{4}-\S+Z`).ReplaceAllString(log.String(), "TIME"))
}
