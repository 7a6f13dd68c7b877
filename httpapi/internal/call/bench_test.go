package call

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

func benchHeader() http.Header {
	header := http.Header{}
	header.Set(wire.HeaderToken, "1207")
	header.Set(wire.HeaderIdempotencyKey, "0ecfefa3f5b54604bd5a12e3ef8b1207")
	header.Set(wire.HeaderRequestBase, "8812")
	header.Set(wire.HeaderIfMatch, `"8811"`)
	header.Set("Content-Type", "application/octet-stream")
	return header
}

// BenchmarkHeaders reads the headers of a write that has all of them.
func BenchmarkHeaders(b *testing.B) {
	r := httptest.NewRequest(http.MethodPut, "/v1/kv/k", nil)
	r.Header = benchHeader()
	accepted := []string{wire.HeaderToken, wire.HeaderIdempotencyKey, wire.HeaderRequestBase, wire.HeaderIfMatch}
	w := httptest.NewRecorder()
	b.ReportAllocs()
	for b.Loop() {
		c := &Call{Request: r}
		if err := checkHeaders(r.Method, r.Header, accepted); err != nil {
			b.Fatal(err)
		}
		if err := c.setRequestID(w); err != nil {
			b.Fatal(err)
		}
		if _, err := c.WriteConditions(); err != nil {
			b.Fatal(err)
		}
		if _, err := c.StoreRequest(); err != nil {
			b.Fatal(err)
		}
	}
}
