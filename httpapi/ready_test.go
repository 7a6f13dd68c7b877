package httpapi_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, operators don't learn why a node is not ready, or strangers do.
func TestReadyVerbose(t *testing.T) {
	g := newGuarded(t, func(c *httpapi.Config) {
		c.CertificateEnds = map[string]func() time.Time{"http": func() time.Time { return time.Now().Add(-60 * time.Hour) }}
	})
	equal(t, "answer", "pass  started\npass  leader: n1\npass  commits\nwarn  certificate-http: -3 days left\nready\n",
		g.as("ops", "GET", "/readyz?verbose", "").is(200, "").body)
	others := []string{"", "web", "bak"}
	for _, name := range others {
		equal(t, "answer to "+name, "ready\n", g.as(name, "GET", "/readyz?verbose", "").is(200, "").body)
	}

	g.node.failWith(&cluster.Error{Reason: cluster.NoLeader})
	// This is the only error that is text and not a problem, so the usual helper would reject it.
	r, w := httptest.NewRequest("GET", "http://localhost/readyz?verbose", nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+g.secrets["ops"].Text)
	g.handler.ServeHTTP(w, r)
	if w.Code != 503 || !strings.Contains(w.Body.String(), "fail  commits: no_leader") {
		t.Errorf("an operator gets %d %s", w.Code, w.Body)
	}
	for _, name := range others {
		g.as(name, "GET", "/readyz?verbose", "").is(503, "").fails(wire.CodeNotReady)
	}
}
