package httpapi_test

import (
	"encoding/json"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a variable that is not set in a script gives somebody the whole store, or a secret
// that never expires.
func TestUnsetFieldGivesNoAccess(t *testing.T) {
	g := newGuarded(t)
	revision := g.node.state.AccessRevision()
	for body, field := range map[string]string{
		`{"principals":[{"name":"web","grants":[{"rights":["read"]}]}]}`:                                           "prefix",
		`{"principals":[{"name":"web","grants":[{"prefix":null,"rights":["read"]}]}]}`:                             "prefix",
		`{"principals":[{"name":"web","grants":[{"prefix":"a/","rights":["read"]},{"rights":["read"]}]}]}`:         "prefix",
		`{"principals":[{"name":"web","disabled":null}]}`:                                                          "disabled",
		`{"principals":[{"name":"web","since":null}]}`:                                                             "since",
		`{"credentials":[{"id":"x","principal":"web","expires":null,"sum":"` + base64Of(make([]byte, 32)) + `"}]}`: "expires",
	} {
		equal(t, body, field, g.as("ops", "POST", wire.RouteAccess, body).is(400, wire.NotApplied).fails(wire.CodeInvalidRequest).Field)
	}
	equal(t, "access revision", revision, g.node.state.AccessRevision())

	body, _ := json.Marshal(wire.AccessChange{Principals: []wire.Principal{
		{Name: "web", Grants: []wire.Grant{{Rights: []string{"read"}}}},
		{Name: "bill"},
	}})
	g.as("ops", "POST", wire.RouteAccess, string(body)).is(200, wire.Applied)
	g.as("web", "GET", "/v1/kv/anything", "").fails(wire.CodeKeyNotFound)
}
