package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the list of servers lacks a live one, or has keys that are none.
func TestListRegistrations(t *testing.T) {
	for _, s := range []*site{newSiteAtLevel2(t), newSiteAtLevel3(t)} {
		acquire := func(key, value string, isTTL bool) wire.Granted {
			body := fmt.Sprintf(`{"holder":"A","ttlMs":60000,"value":%q,"replace":%t}`, value, isTTL)
			return decode[wire.Granted](s.do("POST", "/v1/acquire/"+key, body).is(201, wire.Applied))
		}
		s.do("PUT", "/v1/kv/web/config", "1").is(201, wire.Applied)
		acquire("db/leader", "d", false)
		acquire("web/a", "a", true)
		acquire("web/large", strings.Repeat("x", 1025), true)
		acquire("rollouts/web/@consumers/1", "{}", true)
		s.do("POST", "/v1/release/web/gone", `{"leaseId":"`+acquire("web/gone", "g", true).LeaseID+`"}`).is(200, wire.Applied)
		for query, want := range map[string]string{
			"":                     "db/leader=d web/a=a web/large= ",
			"?prefix=db/":          "db/leader=d ",
			"?limit=2":             "db/leader=d web/a=a web/a",
			"?limit=1&after=web/a": "web/large= ",
		} {
			page, got := decode[wire.List](s.do("GET", "/v1/registrations"+query, "").is(200, "")), ""
			for _, k := range page.Keys {
				value, _ := k.Bytes() // a large one is left out
				got += fmt.Sprintf("%s=%s ", k.Key, value)
			}
			equal(t, "keys and cursor for "+query, want, got+page.Next)
		}
	}
}

// If this fails, a team sees the servers of others.
func TestRightsForRegistrations(t *testing.T) {
	g := newGuarded(t)
	for _, key := range []string{"app/web/a", "vault/a"} {
		g.as("ops", "POST", "/v1/acquire/"+key, `{"holder":"A","ttlMs":60000,"value":"1"}`).is(201, wire.Applied)
	}
	page := decode[wire.List](g.as("web", "GET", "/v1/registrations?limit=1", "").is(200, ""))
	equal(t, "key and cursor", []string{"app/web/a", ""}, []string{page.Keys[0].Key, page.Next})
}
