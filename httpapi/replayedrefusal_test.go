package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a caller takes an old refusal for a statement about the key as it is now.
func TestReplayedRefusalSaysSo(t *testing.T) {
	for name, test := range map[string]struct {
		method, path, body string
		headers            []string
		code               wire.Code
	}{
		"create":      {"PUT", "/v1/kv/app/k", "v", []string{"If-None-Match: *"}, wire.CodeRevisionMismatch},
		"delete":      {"DELETE", "/v1/kv/app/k", "", []string{`If-Match: "99"`}, wire.CodeRevisionMismatch},
		"missing key": {"DELETE", "/v1/kv/app/none", "", nil, wire.CodeKeyNotFound},
		"transaction": {"POST", "/v1/txn", `{"resource":"app/","ops":[{"op":"put","key":"app/k","value":"v","ifRevision":99}]}`, nil, wire.CodeRevisionMismatch},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.do("PUT", "/v1/kv/app/k", "v").is(201, wire.Applied)
			for _, replayed := range []bool{false, true} {
				got := s.do(test.method, test.path, test.body, append(test.headers, "Idempotency-Key: once")...)
				got.fails(test.code)
				p := decode[wire.Problem](got)
				equal(t, "the field", replayed, p.Replayed)
				equal(t, "the header", replayed, got.header.Get(wire.HeaderReplayed) == "true")
				equal(t, "the text", replayed, strings.Contains(p.Detail, "refused before"))
				s.do("DELETE", "/v1/kv/app/k", "")
			}
		})
	}
}

// If this fails, the line of a batch, which has no headers, can't say that its refusal is an old one.
func TestReplayedRefusalInBatch(t *testing.T) {
	s := newSite(t)
	for _, replayed := range []bool{false, true} {
		got := s.do("POST", wire.RouteBatch, `{"op":"delete","key":"none"}`+"\n", "Idempotency-Key: once").is(200, wire.Applied)
		equal(t, fmt.Sprint("the field in ", got.body), replayed, strings.Contains(got.body, `"replayed":true`))
	}
}
