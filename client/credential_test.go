package client_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program hears "not applied" about a write whose first copy a proxy has sent with the
// old credential.
func TestCredentialEndsBetweenCopies(t *testing.T) {
	for name, end := range map[string]func(file string) error{
		"removed":  os.Remove,
		"replaced": func(file string) error { return os.WriteFile(file, []byte("second"), 0o600) },
	} {
		file := filepath.Join(t.TempDir(), "credential")
		if err := os.WriteFile(file, []byte("first"), 0o600); err != nil {
			t.Fatal(err)
		}
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			switch {
			case r.Method == http.MethodGet:
				return script("ok")(r)
			case r.Header.Get("Authorization") == "Bearer second":
				return problem(wire.CodeForbidden, wire.Facts{}), nil
			}
			refusal := wire.Problem{Code: wire.CodeUnauthenticated, Status: http.StatusUnauthorized, Outcome: wire.Unknown}
			return answer(refusal.Status, refusal, "Content-Type: "+wire.TypeProblem, wire.HeaderOutcome+": unknown"), end(file)
		}}}
		c, err := connect(t, client.Config{Endpoints: []string{"https://n1"}, AuthTokenFile: file, Transport: n})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Put(t.Context(), "k", nil)
		if !is[*client.UnknownError](err) || (client.CodeOf(err) == wire.CodeForbidden) != (name == "replaced") {
			t.Errorf("%s: %T %v", name, err, err)
		}
	}
}

// If this fails, a program with a credential that expires must restart each time the credential is
// renewed, or it floods the nodes with one that they refuse.
func TestRenewedCredential(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credential")
	save := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("first\n")
	accepted := "first"
	n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
		if r.Header.Get("Authorization") != "Bearer "+accepted {
			return problem(wire.CodeUnauthenticated, wire.Facts{}), nil
		}
		return script("ok")(r)
	}}}
	c, err := connect(t, client.Config{Endpoints: []string{"https://n1"}, AuthTokenFile: file, Transport: n})
	if err != nil {
		t.Fatal(err)
	}
	put := func(wantSent int) error {
		t.Helper()
		before := len(n.mutationsTo("/"))
		_, err := c.Put(t.Context(), "k", []byte("value"))
		writes := n.mutationsTo("/")
		if sent := len(writes) - before; sent != wantSent {
			t.Errorf("sent %d times, want %d", sent, wantSent)
		}
		if last := writes[len(writes)-1]; last.body != "value" {
			t.Errorf("sent %q", last.body)
		}
		return err
	}
	if err := put(1); err != nil {
		t.Fatal(err)
	}
	accepted = "second"
	if err := put(1); client.CodeOf(err) != wire.CodeUnauthenticated {
		t.Errorf("before the renewal: %v, want a refusal", err)
	}
	save("second\n")
	if err := put(2); err != nil {
		t.Errorf("after the renewal: %v", err)
	}
	if err := put(1); err != nil {
		t.Errorf("later: %v", err)
	}
	accepted = "third"
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := put(1); err == nil || !strings.Contains(err.Error(), "can't be read again: open "+file) {
		t.Errorf("without the file: %v", err)
	}
	save("third\n")
	if err := put(2); err != nil {
		t.Errorf("with the file again: %v", err)
	}
}
