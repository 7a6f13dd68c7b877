package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a call sometimes says "timed out" instead of what is wrong, because its last try had no time.
func TestLateTryKeepsTheCause(t *testing.T) {
	for cause, failing := range map[string]node{
		"no such socket": func(*http.Request) (*http.Response, error) { return nil, errors.New("no such socket") },
		"no_leader":      refusing(wire.CodeNoLeader),
	} {
		synctest.Test(t, func(t *testing.T) {
			slow := func(r *http.Request) (*http.Response, error) {
				select {
				case <-time.After(200 * time.Millisecond):
					return failing(r)
				case <-r.Context().Done():
					return nil, r.Context().Err()
				}
			}
			n := &network{nodes: map[string]node{"n1": slow}}
			var cut int
			for timeout := time.Second; timeout < 3*time.Second; timeout += 20 * time.Millisecond {
				c, err := connect(t, client.Config{Transport: n, Endpoints: []string{"http://n1"}, Timeout: timeout})
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				_, err = c.Get(t.Context(), "k")
				if !is[*client.UnavailableError](err) || !strings.Contains(err.Error(), cause) {
					t.Fatalf("with a timeout of %v: got %v, want %s", timeout, err, cause)
				}
				if time.Since(began) >= timeout {
					cut++
				}
			}
			if cut == 0 {
				t.Error("no try has met the deadline")
			}
		})
	}
}

// If this fails, a write that may still arrive is reported with the certain failure of an earlier try.
func TestLateTryStaysInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangsFrom := time.Now().Add(900 * time.Millisecond)
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			if time.Now().After(hangsFrom) {
				return badEndpoints()["hangs"](r)
			}
			a, err := script("overloaded")(r)
			a.Header.Set("Retry-After", "1")
			return a, err
		}}}
		c, err := connect(t, client.Config{Transport: n, Endpoints: []string{"http://n1"}, Timeout: 1100 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Put(t.Context(), "k", nil)
		if !is[*client.UnknownError](err) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout with an unknown outcome", err)
		}
	})
}
