package client_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// nodeOf plays a healthy node of a store. Its lock is always free, and its watch has one change.
func nodeOf(store, leader string) node {
	return inStore(store, func(r *http.Request) (*http.Response, error) {
		a := answer(http.StatusOK, wire.Granted{Resource: "k", Token: 1, LeaseID: "l", RemainingMs: 3000},
			wire.HeaderRevision+": 41", wire.HeaderLeader+": "+leader)
		if r.URL.Path == wire.RouteWatch {
			a.Body = io.NopCloser(strings.NewReader(fmt.Sprintf(`{"type":"change","revision":50,"changes":[{"key":%q}]}`+"\n", store)))
		}
		return a, nil
	})
}

func inStore(store string, play node) node {
	return func(r *http.Request) (*http.Response, error) {
		a, err := play(r)
		if err == nil {
			a.Header.Set(wire.HeaderStore, store)
		}
		return a, err
	}
}

func refusing(code wire.Code) node {
	return func(*http.Request) (*http.Response, error) { return problem(code, wire.Facts{}), nil }
}

// badEndpoints returns the ways in which one endpoint can fail.
func badEndpoints() map[string]node {
	stranger := func(status int) node {
		return func(*http.Request) (*http.Response, error) {
			return answer(status, "<html>", wire.HeaderNode+": "), nil
		}
	}
	return map[string]node{
		"down": nil,
		"hangs": func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		},
		"expired certificate": func(r *http.Request) (*http.Response, error) {
			if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
				trace.GetConn(r.Host)
			}
			return nil, &tls.CertificateVerificationError{Err: io.EOF}
		},
		"login page": stranger(200), "redirect": stranger(302), "proxy wants a password": stranger(401),
		"web server": stranger(404), "proxy without a node": stranger(502),
		"unknown host name":        refusing(wire.CodeWrongHost),
		"removed node":             refusing(wire.CodeRemovedFromCluster),
		"broken node":              refusing(wire.CodeInternal),
		"older node":               refusing(wire.CodeRouteNotFound),
		"protected, other cluster": inStore("other", refusing(wire.CodeUnauthenticated)),
	}
}

// uses returns what programs do with a client.
func uses() map[string]func(context.Context, *client.Client) error {
	return map[string]func(context.Context, *client.Client) error{
		"read": func(ctx context.Context, c *client.Client) error { _, err := c.List(ctx, ""); return err },
		"write in a hurry": func(ctx context.Context, c *client.Client) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := c.Put(ctx, "k", nil)
			return err
		},
		"write without an ID": func(ctx context.Context, c *client.Client) error {
			_, err := c.Do(ctx, client.Call{Method: http.MethodPost, Path: wire.RouteTxn, AtMostOnce: true})
			return err
		},
		"lock": func(ctx context.Context, c *client.Client) error {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			lease, err := c.Lock(ctx, "k", client.LockOptions{TTL: 3 * time.Second, Wait: time.Hour})
			if err != nil {
				return err
			}
			time.Sleep(10 * time.Second)
			return context.Cause(lease.Context())
		},
		"watch": func(ctx context.Context, c *client.Client) error {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			for e, err := range c.Watch(ctx, "", 0) {
				if err == nil && e.Changes[0].Key != "ours" {
					err = fmt.Errorf("got a change of the store %q", e.Changes[0].Key)
				}
				return err
			}
			return io.EOF
		},
	}
}

// If this fails, one bad endpoint stops a program although the cluster works.
func TestBadEndpoint(t *testing.T) {
	for fault, bad := range badEndpoints() {
		for name, use := range uses() {
			synctest.Test(t, func(t *testing.T) {
				n := &network{nodes: map[string]node{"bad": bad, "n2": nodeOf("ours", "")}}
				if err := use(t.Context(), n.newClient(t, "bad", "n2")); err != nil {
					t.Errorf("%s, %s: %v", fault, name, err)
				}
			})
		}
	}
}

// The nodes name a leader whose address leads somewhere else for this client. If this fails, the
// program stops or writes to another cluster, although its endpoint would forward all calls.
func TestBadLeaderAddress(t *testing.T) {
	faults := badEndpoints()
	faults["other cluster"] = nodeOf("other", "")
	for fault, bad := range faults {
		for name, use := range uses() {
			synctest.Test(t, func(t *testing.T) {
				n := &network{nodes: map[string]node{"n1": nodeOf("ours", "http://n1:1"), "n1:1": bad}}
				c := n.newClient(t)
				if _, err := c.List(t.Context(), ""); err != nil {
					t.Fatal(err)
				}
				if err := use(t.Context(), c); err != nil {
					t.Errorf("%s, %s: %v", fault, name, err)
				}
				for _, m := range n.mutationsTo("/") {
					if m.host != "n1" && fault == "other cluster" {
						t.Errorf("%s: the other cluster got %s", name, m.path)
					}
				}
				if wrote := len(n.mutationsTo("/")) > 0; wrote && c.Leader() != "" { // reads never try it
					t.Errorf("%s, %s: the client goes to that address again", fault, name)
				}
			})
		}
	}
}

// If this fails, a stray node in the list gets a program's writes and ends its leases. Or a program
// has to restart after its cluster was set up again.
func TestNodeOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := nodeOf("ours", ""), nodeOf("other", "")
		n := &network{nodes: map[string]node{"n1": ours, "n2": inStore("other", func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodGet {
				return other(r)
			}
			return problem(wire.CodeNotHolder, wire.Facts{}), nil
		}), "n3": func(r *http.Request) (*http.Response, error) {
			a, err := ours(r)
			a.Header.Set(wire.HeaderNode, "n3")
			return a, err
		}}}
		c := n.newClient(t, "n1", "n2", "n3")
		lease, err := c.Lock(t.Context(), "k", client.LockOptions{TTL: 3 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		n.set("n1", nil)
		if time.Sleep(10 * time.Second); lease.Context().Err() != nil {
			t.Errorf("with n1 down: %v", context.Cause(lease.Context()))
		}
		lease.Release(t.Context())
		n.set("n2", other)
		n.set("n3", nil)
		if _, err := c.Put(t.Context(), "k", nil); !is[*client.UnavailableError](err) {
			t.Errorf("during an outage: %v, want an UnavailableError", err)
		}
		for _, m := range n.mutationsTo("/") {
			if m.host == "n2" {
				t.Errorf("the other cluster got %s", m.path)
			}
		}
		n.set("n1", nodeOf("new", ""))
		if _, err := c.Put(t.Context(), "k", nil); err != nil {
			t.Errorf("after a new cluster has taken the place of n1: %v", err)
		}
	})
}

// If this fails, a write counts as not applied although a proxy has sent its first copy to our cluster.
func TestProxyResendsToAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := nodeOf("ours", ""), inStore("other", func(*http.Request) (*http.Response, error) {
			refusal := problem(wire.CodeNotHolder, wire.Facts{})
			refusal.Header.Set("Server", "nginx")
			return refusal, nil
		})
		n := &network{nodes: map[string]node{"n2": nil, "n1": func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodGet {
				return ours(r)
			}
			return other(r)
		}}}
		if _, err := n.newClient(t, "n1", "n2").Put(t.Context(), "k", nil); !is[*client.UnknownError](err) {
			t.Errorf("%v, want an UnknownError", err)
		}
	})
}

// If this fails, a user waits for the timeout to learn of a mistake, or never learns which one it was.
func TestNoEndpointServes(t *testing.T) {
	bad := badEndpoints()
	for _, test := range []struct {
		first, second, want string
		atOnce              bool
	}{
		{"expired certificate", "expired certificate", "certificate", true},
		{"unknown host name", "web server", "wrong_host", true},
		{"protected, other cluster", "down", "unauthenticated", true},
		{"expired certificate", "down", "certificate", false}, // the node that is down may come back
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{"n1": bad[test.first], "n2": bad[test.second]}}
			start := time.Now()
			_, err := n.newClient(t, "n1", "n2").Put(t.Context(), "k", nil)
			if took := time.Since(start); err == nil || !strings.Contains(err.Error(), test.want) || (took == 0) != test.atOnce {
				t.Errorf("%s and %s: got %v after %s", test.first, test.second, err, took)
			}
		})
	}
}

// If this fails, one http:// among the endpoints stops a program, or gets its credential.
func TestEndpointWithoutTLS(t *testing.T) {
	var reached atomic.Bool
	n := &network{nodes: map[string]node{"n2": nodeOf("ours", ""), "n1": func(*http.Request) (*http.Response, error) {
		reached.Store(true)
		return nil, io.EOF
	}}}
	c, err := connect(t, client.Config{Endpoints: []string{"http://n1", "https://n2"}, AuthToken: "s3cret", Transport: n})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Put(t.Context(), "k", nil); err != nil || reached.Load() {
		t.Errorf("got %v; sent without TLS: %t", err, reached.Load())
	}
}
