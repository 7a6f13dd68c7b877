package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a failed login puts a write in doubt that was never sent, or hides the doubt about one
// that was.
func TestOutcomeWhenLoginFails(t *testing.T) {
	refusal := func(code wire.Code, outcome wire.Outcome) *http.Response {
		info, _ := wire.Lookup(code)
		p := wire.Problem{Code: code, Status: info.Status, Outcome: outcome}
		return answer(p.Status, p, "Content-Type: "+wire.TypeProblem, wire.HeaderOutcome+": "+string(outcome), "Via: proxy")
	}
	for name, c := range map[string]struct {
		write   wire.Outcome // of the 401 for the write
		login   wire.Code    // for all logins but the first
		unknown bool
		text    string
	}{
		"refused":           {wire.NotApplied, wire.CodeUnauthenticated, false, "login failed"},
		"busy behind proxy": {wire.NotApplied, wire.CodeNoLeader, false, "login failed"},
		"first copy":        {wire.Unknown, wire.CodeUnauthenticated, true, ""},
	} {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte("a.b.c\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		logins := 0
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			switch {
			case r.Method == http.MethodGet:
				return script("ok")(r)
			case r.URL.Path != wire.RouteLogin:
				return refusal(wire.CodeUnauthenticated, c.write), nil
			}
			if logins++; logins == 1 {
				return answer(http.StatusOK, wire.LoggedIn{Secret: "secret", RemainingMs: 3_600_000}), nil
			}
			if c.login == wire.CodeNoLeader && logins == 2 {
				return refusal(c.login, wire.Unknown), nil
			} else if c.login == wire.CodeNoLeader {
				return refusal(wire.CodeUnauthenticated, wire.NotApplied), nil
			}
			return refusal(c.login, wire.NotApplied), nil
		}}}
		kv, err := connect(t, client.Config{Endpoints: []string{"https://n1"}, LoginTokenFile: file, Transport: n})
		if err != nil {
			t.Fatal(err)
		}
		_, err = kv.Put(t.Context(), "k", nil)
		if err == nil || is[*client.UnknownError](err) != c.unknown || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %T %v", name, err, err)
		}
	}
}

// If this fails, the client logs in with an old token, calls its function for each retry, or waits for it
// without end.
func TestLoginTokenFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []string
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			if r.URL.Path != wire.RouteLogin {
				return script("ok")(r)
			}
			if sent = append(sent, r.Header.Get("Authorization")); len(sent) == 1 {
				return nil, errors.New("connection lost")
			}
			return answer(http.StatusOK, wire.LoggedIn{Secret: "secret", RemainingMs: 60_000}), nil
		}}}
		calls, errSilent := 0, errors.New("the token service is silent")
		kv, err := connect(t, client.Config{Endpoints: []string{"https://n1"}, Transport: n, LoginToken: func(ctx context.Context) (string, error) {
			if calls++; calls > 2 {
				<-ctx.Done()
				return "", errSilent
			}
			time.Sleep(5 * time.Second) // longer than a try
			return fmt.Sprintln(calls), nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{nil, nil, errSilent} {
			if _, err := kv.Put(t.Context(), "k", nil); !errors.Is(err, want) || is[*client.UnknownError](err) {
				t.Errorf("got %v, want %v", err, want)
			}
			time.Sleep(time.Minute)
		}
		if got := strings.Join(sent, ", "); got != "Bearer 1, Bearer 1, Bearer 2" {
			t.Errorf("logged in with %s", got)
		}
	})
}

// If this fails, a short outage of the token service ends a call, or drives the client from its node.
func TestLoginTokenOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serve := func(r *http.Request) (*http.Response, error) {
			if r.URL.Host != "n1" {
				t.Errorf("%s gets a call", r.URL)
			}
			if r.URL.Path != wire.RouteLogin {
				return script("ok")(r)
			}
			return answer(http.StatusOK, wire.LoggedIn{Secret: "secret", RemainingMs: 60_000}), nil
		}
		n, calls, errAway := &network{nodes: map[string]node{"n1": serve, "n2": serve}}, 0, errors.New("away")
		kv, err := connect(t, client.Config{Endpoints: []string{"https://n1", "https://n2"}, Transport: n, LoginToken: func(context.Context) (string, error) {
			if calls++; calls != 2 && calls < 6 {
				return "", errAway
			}
			return "token", nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{errAway, nil, nil} {
			if _, err := kv.Put(t.Context(), "k", nil); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			<-time.After(time.Minute)
		}
	})
}

// If this fails, a node that returns in another cluster ends a good login, and with it the program's locks.
func TestLoginOutlastsAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logins atomic.Int64
		server := &lockServer{ttl: 5 * time.Second}
		ours := inStore("ours", func(r *http.Request) (*http.Response, error) {
			if r.URL.Path != wire.RouteLogin {
				return server.play(r)
			}
			logins.Add(1)
			return answer(http.StatusOK, wire.LoggedIn{Secret: "secret", RemainingMs: 3_600_000}), nil
		})
		n := &network{nodes: map[string]node{"n1": ours, "n2": ours}}
		token := func(context.Context) (string, error) { return "a.b.c", nil }
		kv, err := connect(t, client.Config{Endpoints: []string{"https://n1", "https://n2"}, Transport: n, LoginToken: token})
		if err != nil {
			t.Fatal(err)
		}
		lease, err := kv.Lock(t.Context(), "k", client.LockOptions{TTL: server.ttl})
		if err != nil {
			t.Fatal(err)
		}
		defer lease.Release(t.Context())
		n.set("n1", inStore("other", refusing(wire.CodeUnauthenticated)))
		<-time.After(3 * server.ttl)
		if err := context.Cause(lease.Context()); err != nil || logins.Load() != 1 {
			t.Errorf("got %v after %d logins, want the lease and one login", err, logins.Load())
		}
	})
}
