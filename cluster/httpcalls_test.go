package cluster

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/fencekv/fencekv/internal/certs"
)

// If this fails, a new node shows its join secret to servers of another CA. Or a node that has joined still
// trusts only the CA in its secret, and finds no member once that CA was replaced.
func TestCAOfJoinSecret(t *testing.T) {
	asked := 0
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	cfg := Config{
		HTTP:       server.Client().Transport,
		JoinSecret: func() (string, *certs.Pin, error) { return "secret", new(certs.Pin), nil },
	}.withDefaults()
	if _, err := cfg.AskJoin(t.Context(), server.URL, Joiner{}); err == nil || asked > 0 {
		t.Errorf("a server of another CA was asked: %v", err)
	}
	if _, err := cfg.Greet(t.Context(), server.URL, ""); err != nil {
		t.Errorf("after the join: %v", err)
	}
}
