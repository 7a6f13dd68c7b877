package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a client's put with a TTL destroys a result under locks require, or is told to send a token with it.
func TestTTLOverLastingValue(t *testing.T) {
	s := newSite(t)
	s.node.do(t, &fsm.Raise{Level: fsm.KnownLevel()})
	s.do("PUT", "/v1/kv/jobs/result", "good").is(201, wire.Applied)
	s.do("POST", "/v1/require/jobs/", "").is(200, wire.Applied)
	const put = `{"holder":"x","ttlMs":15000,"replace":true,"value":"late"}`
	if p := s.do("POST", "/v1/acquire/jobs/result", put).fails(wire.CodeTokenRequired); !strings.Contains(p.Detail, "first delete") {
		t.Errorf("the detail is %q", p.Detail)
	}
	s.do("POST", "/v1/acquire/jobs/alive", put).is(201, wire.Applied)
}
