package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// wantUnknownChange checks that the log has got one line, about a change that may have happened.
func (l *auditLines) wantUnknownChange(a *answer) {
	a.t.Helper()
	a.is(504, wire.Unknown)
	if lines := l.take(); len(lines) != 1 || !strings.HasPrefix(lines[0], "change ") || !strings.Contains(lines[0], `"code":"outcome_unknown"`) {
		a.t.Errorf("%s: the audit log has %q", a.what, lines)
	}
}

// If this fails, an administrator can hide a change by hanging up before it is decided.
func TestAuditLogOfUnknownOutcomes(t *testing.T) {
	log := new(auditLines)
	g := newGuarded(t, func(c *httpapi.Config) { c.AuditLog = log })
	g.node.do(t, &fsm.Raise{Level: fsm.Level2})
	backup := g.as("ops", "GET", wire.RouteBackup, "").is(200, "").body
	g.as("ops", "LOCK", shop, lockDocument("a")).is(200, wire.Applied)
	lost := &cluster.Error{Reason: cluster.Lost, Unknown: true}

	g.node.beforeNext(func() { g.node.failWith(lost) })
	log.wantUnknownChange(g.as("ops", "UNLOCK", shop, `{"ID":"a"}`))
	for request, body := range map[string]string{
		"POST /v1/restore":              backup,
		"POST /v1/restore?access":       backup,
		"POST /v1/access":               `{"removePrincipals":["web"]}`,
		"POST /v1/revoke/app/x":         "",
		"POST /v1/require/app/x":        "",
		"POST /v1/erase/app/x":          "",
		"PUT /v1/policies/app/":         `{"maxKeys":1}`,
		"POST /v1/cluster/members":      `{"name":"n4"}`,
		"DELETE /v1/cluster/members/n3": "",
		"POST " + wire.RoutePromote:     `{"name":"n3"}`,
		"POST " + wire.RouteTransfer:    `{"to":"n2"}`,
		"POST " + wire.RouteFinalize:    "",
	} {
		method, target, _ := strings.Cut(request, " ")
		log.wantUnknownChange(g.as("ops", method, target, body))
	}
	g.as("ops", "PUT", "/v1/kv/k", "v").is(504, wire.Unknown)
	equal(t, "lines about everyday work", nil, log.take())
}

// If this fails, a change of members is in no audit log if the leader dies before it writes its line.
func TestAuditLogOfLostLeader(t *testing.T) {
	log := new(auditLines)
	_, follower := pair(t, func(c *httpapi.Config, _ *http.Server) { c.AuditLog = log })
	follower.node.reach, _ = silentLeader(t, 0)
	log.wantUnknownChange(follower.send(t.Context(), "DELETE", "/v1/cluster/members/n3", ""))
}
