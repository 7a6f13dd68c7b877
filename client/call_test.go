package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// is reports whether err is or wraps an error of type E.
func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// refused reports whether err is the refusal E, and the outcome of the call is certain.
func refused[E error](err error) bool {
	return is[E](err) && !is[*client.UnknownError](err) && !is[*client.UnavailableError](err)
}

// If this fails, a write could take effect twice, or a caller could be told the wrong outcome. The
// client may only repeat a write when that is safe and useful, and always as the same request.
func TestWriteOutcomes(t *testing.T) {
	applied := func(err error) bool { return err == nil }
	for name, c := range map[string]struct {
		lines  []string
		want   func(error) bool
		writes int // how often the client sends the write; 0 for any number above one
	}{
		"applied":                     {[]string{"ok"}, applied, 1},
		"no leader at first":          {[]string{"no_leader", "ok"}, applied, 2},
		"answer lost":                 {[]string{"cut", "ok"}, applied, 2},
		"unknown, then known":         {[]string{"outcome_unknown", "ok"}, applied, 2},
		"everything at once":          {[]string{"overloaded", "cut", "not_ready", "outcome_unknown", "ok"}, applied, 5},
		"a refusal is final":          {[]string{"stale_owner", "ok"}, refused[*client.StaleOwnerError], 1},
		"too fast at first":           {[]string{"too_many_requests", "ok"}, applied, 2},
		"never a leader":              {[]string{"no_leader"}, is[*client.UnavailableError], 0},
		"answers always lost":         {[]string{"cut"}, is[*client.UnknownError], 0},
		"unknown stays unknown":       {[]string{"cut", "no_leader"}, is[*client.UnknownError], 0},
		"a redirect is not followed":  {[]string{"redirect"}, is[*client.UnavailableError], 1},
		"another server says 200":     {[]string{"portal"}, is[*client.UnknownError], 1},
		"lost, then refused":          {[]string{"cut", "revision_mismatch"}, refused[*client.RevisionMismatchError], 2},
		"lost, then the copy refused": {[]string{"cut", "limit_exceeded"}, is[*client.UnknownError], 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &network{nodes: map[string]node{"n1": script(c.lines...)}}
				_, err := n.newClient(t).Put(t.Context(), "k", []byte("v"), client.Fence(1))
				writes := n.mutationsTo(wire.RouteKV)
				if !c.want(err) || c.writes != 0 && len(writes) != c.writes || c.writes == 0 && len(writes) < 2 {
					t.Fatalf("after %d writes: %T %v", len(writes), err, err)
				}
				first := writes[0].header
				for _, w := range writes {
					if id := w.header.Get(wire.HeaderRequestID); id == "" || id != first.Get(wire.HeaderRequestID) {
						t.Errorf("request ID %q, first %q", id, first.Get(wire.HeaderRequestID))
					}
					if base := w.header.Get(wire.HeaderRequestBase); base != "41" || w.header.Get(wire.HeaderToken) != "1" {
						t.Errorf("headers %v", w.header)
					}
				}
				if unknown, ok := errors.AsType[*client.UnknownError](err); ok &&
					(unknown.RequestID != first.Get(wire.HeaderRequestID) || unknown.RequestBase == nil || *unknown.RequestBase != 41) {
					t.Errorf("the error does not name the request: %+v", unknown)
				}
				unavailable, unknown := is[*client.UnavailableError](err), is[*client.UnknownError](err)
				if unavailable && unknown {
					t.Errorf("%v is both unknown and not applied", err)
				}
			})
		})
	}
}

// errorTypes maps the codes that have their own error type to a check for that type.
func errorTypes() map[wire.Code]func(error) bool {
	return map[wire.Code]func(error) bool{
		wire.CodeStaleOwner:       is[*client.StaleOwnerError],
		wire.CodeTokenRequired:    is[*client.TokenRequiredError],
		wire.CodeTokenRetired:     is[*client.TokenRetiredError],
		wire.CodeTokenNotIssued:   is[*client.TokenNotIssuedError],
		wire.CodeNotHolder:        is[*client.NotHolderError],
		wire.CodeLockHeld:         is[*client.LockHeldError],
		wire.CodeRevisionMismatch: is[*client.RevisionMismatchError],
		wire.CodeKeyNotFound:      is[*client.NotFoundError],
		wire.CodeLockNotFound:     is[*client.NotFoundError],
		wire.CodeRequestNotFound:  is[*client.NotFoundError],
		wire.CodeMemberNotFound:   is[*client.NotFoundError],
		wire.CodeCompacted:        is[*client.CompactedError],
		wire.CodeRequestMismatch:  is[*client.RequestMismatchError],
		wire.CodeRequestSealed:    is[*client.RequestSealedError],
		wire.CodeRequestExpired:   is[*client.RequestExpiredError],
		wire.CodeSequenceGap:      is[*client.SequenceError],
		wire.CodeSequencePassed:   is[*client.SequenceError],
		wire.CodeLimitExceeded:    is[*client.LimitError],
		wire.CodeSchemaViolation:  is[*client.SchemaError],
		wire.CodeSchemaInvalid:    is[*client.SchemaError],
	}
}

// If this fails, errors.As does not find the error that a program handles. Every code must arrive
// with its type and its facts. The client repeats the call only if no node could decide, and a
// refusal is never also an unknown outcome.
func TestEveryCode(t *testing.T) {
	for _, info := range wire.Codes() {
		t.Run(string(info.Code), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &network{nodes: map[string]node{"n1": script(string(info.Code))}}
				_, err := n.newClient(t).Put(t.Context(), "k", nil)
				p, ok := errors.AsType[*client.Problem](err)
				if !ok || p.Code != info.Code || p.MaxToken != 2 || client.CodeOf(err) != info.Code {
					t.Fatalf("%T %v", err, err)
				}
				for code, has := range errorTypes() {
					if has(err) && !errorTypes()[info.Code](err) || code == info.Code && !has(err) {
						t.Errorf("%T for %s", err, info.Code)
					}
				}
				undecided := info.Status == http.StatusServiceUnavailable || info.Status == http.StatusTooManyRequests
				again := undecided || info.Code == wire.CodeOutcomeUnknown
				if writes := len(n.mutationsTo(wire.RouteKV)); (writes == 1) == again {
					t.Errorf("sent %d times", writes)
				}
				if is[*client.UnknownError](err) != (info.Code == wire.CodeOutcomeUnknown) ||
					is[*client.UnavailableError](err) != undecided {
					t.Errorf("%T %v", err, err)
				}
			})
		})
	}
}

// If this fails, calls hang after their context has ended. A call that was sent by then has an
// unknown outcome. A call that was never sent has no effect.
func TestContextEndsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodGet {
				return answer(http.StatusOK, wire.Status{Revision: 41}), nil
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		}}}
		c := n.newClient(t, "n1")
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		start := time.Now()
		_, err := c.Put(ctx, "k", nil)
		if !is[*client.UnknownError](err) || !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 2*time.Second {
			t.Errorf("after %s: %T %v", time.Since(start), err, err)
		}
		before := len(n.mutationsTo("/"))
		if _, err = c.Put(ctx, "k", nil); !is[*client.UnavailableError](err) || !errors.Is(err, context.DeadlineExceeded) || len(n.mutationsTo("/")) != before {
			t.Errorf("with a context that had ended: %T %v", err, err)
		}
	})
}

// A read changes nothing. So if no node answers it, the caller must not have to deal with an
// unknown outcome.
func TestReadIsNeverUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": func(*http.Request) (*http.Response, error) { return nil, context.DeadlineExceeded }}}
		if _, err := n.newClient(t).Get(t.Context(), "k"); !is[*client.UnavailableError](err) {
			t.Errorf("%T %v", err, err)
		}
	})
}

// If this fails, programs stop when a node does. The client must use any node that answers, go
// directly to the leader when it knows it, and return to the other nodes when the leader is gone.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		naming := func(leader string, play node) node {
			return func(r *http.Request) (*http.Response, error) {
				a, err := play(r)
				if err == nil {
					a.Header.Set(wire.HeaderLeader, "http://"+leader)
				}
				return a, err
			}
		}
		n := &network{nodes: map[string]node{"n2": naming("n3", script("ok")), "n3": naming("n3", script("ok"))}}
		c := n.newClient(t, "n1", "n2", "n3")
		put := func() string {
			t.Helper()
			if _, err := c.Put(t.Context(), "k", nil); err != nil {
				t.Fatal(err)
			}
			writes := n.mutationsTo(wire.RouteKV)
			return writes[len(writes)-1].host
		}
		put() // n1 is down, so n2 answers and names the leader
		if host := put(); host != "n3" {
			t.Errorf("the second write went to %s", host)
		}
		n.set("n3", nil)
		n.set("n2", naming("n2", script("ok")))
		if host := put(); host != "n2" {
			t.Errorf("without n3 the write went to %s", host)
		}
		n.set("n2", nil)
		n.set("n1", naming("n1", script("no_leader", "no_leader", "ok")))
		if host := put(); host != "n1" {
			t.Errorf("with n1 alone the write went to %s", host)
		}
	})
}

// If this fails, every call is slow for clients that cannot reach the leader's address, because
// each answer names that address again. Only one call may be slow. When the address answers again,
// the client must use it.
func TestSilentLeaderAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		follower := func(r *http.Request) (*http.Response, error) {
			a, err := script("ok")(r)
			a.Header.Set(wire.HeaderLeader, "http://n2")
			return a, err
		}
		n := &network{nodes: map[string]node{"n1": follower, "n2": func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}}}
		c := n.newClient(t, "n1", "n2")
		put := func() {
			t.Helper()
			if _, err := c.Put(t.Context(), "k", nil); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		if _, err := n.newClient(t, "n1", "n2").Put(t.Context(), "k", nil); err != nil || time.Since(began) > time.Second {
			t.Errorf("the first write of a program took %s, %v", time.Since(began), err)
		}
		for range 100 {
			put()
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("100 writes took %s", took)
		}
		n.set("n2", script("ok"))
		time.Sleep(10 * time.Minute)
		put()
		put()
		if writes := n.mutationsTo(wire.RouteKV); writes[len(writes)-1].host != "n2" {
			t.Error("the client does not return to the leader")
		}
	})
}

// If this fails, whoever answers at one address can have the client send its credential and data to
// another: without encryption, or to a stranger.
func TestLeadersToTrust(t *testing.T) {
	for leader, want := range map[string]bool{
		"https://n1:8710": true, "https://N2": true, "http://n1": false, "https://stranger": false, "not a URL": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{"n1": func(*http.Request) (*http.Response, error) {
				return answer(http.StatusOK, wire.Written{}, wire.HeaderRevision+": 1", wire.HeaderLeader+": "+leader), nil
			}}}
			c, err := connect(t, client.Config{Endpoints: []string{"https://n1", "https://n2"}, Transport: n})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.Put(t.Context(), "k", nil); err != nil {
				t.Fatal(err)
			}
			if follows := c.Leader() != ""; follows != want {
				t.Errorf("leader %s: the client follows %t, want %t", leader, follows, want)
			}
		})
	}
}

// If this fails, calls go around a proxy that they must pass.
func TestOnlyEndpoints(t *testing.T) {
	for leader, want := range map[string]string{"https://n1:8710": "", "https://n2": "https://n2"} {
		n := &network{nodes: map[string]node{"n1": func(*http.Request) (*http.Response, error) {
			return answer(http.StatusOK, wire.Written{}, wire.HeaderRevision+": 1", wire.HeaderLeader+": "+leader), nil
		}}}
		c, err := connect(t, client.Config{Endpoints: []string{"https://n1", "https://n2"}, OnlyEndpoints: true, Transport: n})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Put(t.Context(), "k", nil); err != nil || c.Leader() != want {
			t.Errorf("leader %s: the client goes to %q, want %q; %v", leader, c.Leader(), want, err)
		}
	}
}

// If this fails, everybody on the network can read the credential.
func TestCredentialNeedsTLS(t *testing.T) {
	for endpoint, want := range map[string]bool{
		"https://n1": true, "http://localhost:1": true, "http://127.0.0.9:1": true, "http://[::1]:1": true,
		"http://n1": false, "http://10.0.0.1:8700": false, "http://localhost.example": false,
	} {
		n := &network{nodes: map[string]node{
			"n1": script("ok"), "localhost:1": script("ok"), "127.0.0.9:1": script("ok"), "[::1]:1": script("ok"),
		}}
		c, err := connect(t, client.Config{Endpoints: []string{endpoint}, AuthToken: "s3cret", Transport: n})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Put(t.Context(), "k", nil)
		sent := n.mutationsTo("/")
		if want && (err != nil || len(sent) != 1 || sent[0].header.Get("Authorization") != "Bearer s3cret") {
			t.Errorf("%s: sent %v, %v", endpoint, sent, err)
		}
		if !want && (err == nil || !strings.Contains(err.Error(), "unencrypted") || len(sent) > 0) {
			t.Errorf("%s: sent %v, %v", endpoint, sent, err)
		}
	}
	n := &network{nodes: map[string]node{"n1": script("ok")}}
	c, err := connect(t, client.Config{Endpoints: []string{"http://n1"}, AuthToken: "s3cret", Transport: n, AllowPlaintext: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Put(t.Context(), "k", nil); err != nil {
		t.Errorf("in a service mesh: %v", err)
	}
}

// If this fails, the store may refuse new requests as expired, or run an old one twice. A new
// request must carry a revision that the client has seen within the last seconds. For an ID that
// the caller chose, only the caller can know the revision.
func TestRequestBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": script("ok")}} // its status has revision 41, each write has 42
		c := n.newClient(t)
		put := func(options ...client.WriteOption) string {
			t.Helper()
			if _, err := c.Put(t.Context(), "k", nil, options...); err != nil {
				t.Fatal(err)
			}
			writes := n.mutationsTo(wire.RouteKV)
			return writes[len(writes)-1].header.Get(wire.HeaderRequestBase)
		}
		if first, second := put(), put(); first != "41" || second != "42" {
			t.Errorf("bases %s and %s, want 41 and 42", first, second)
		}
		n.set("n1", func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodGet {
				return answer(http.StatusOK, wire.Status{Revision: 99}), nil
			}
			return script("ok")(r)
		})
		time.Sleep(time.Minute)
		if base := put(); base != "99" {
			t.Errorf("base %s after a minute of silence, want 99", base)
		}
		if base := put(client.RequestID("mine")); base != "" {
			t.Errorf("base %s for an ID that the caller chose, want none", base)
		}
		if base := put(client.RequestID("mine"), client.RequestBase(7)); base != "7" {
			t.Errorf("base %s, want the caller's 7", base)
		}
	})
}

// If this fails, a program that starts together with its cluster loses its first write, or a write
// that the store has forgotten runs twice.
func TestWriteBeforeFirstElection(t *testing.T) {
	for name, test := range map[string]struct {
		first    string
		options  []client.WriteOption
		succeeds bool
	}{
		"not applied": {first: "no_leader", succeeds: true},
		"unknown":     {first: "cut"},
		"own ID":      {first: "no_leader", options: []client.WriteOption{client.RequestID("mine"), client.RequestBase(0)}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{}}
			n.set("n1", func(r *http.Request) (*http.Response, error) {
				switch {
				case r.Method == http.MethodGet:
					return answer(http.StatusOK, wire.Status{}), nil
				case len(n.mutationsTo(wire.RouteKV)) == 1:
					return script(test.first)(r)
				case r.Header.Get(wire.HeaderRequestBase) != "1000":
					return problem(wire.CodeRequestExpired, wire.Facts{Horizon: 1000}), nil
				}
				return script("ok")(r)
			})
			if _, err := n.newClient(t).Put(t.Context(), "k", nil, test.options...); (err == nil) != test.succeeds {
				t.Errorf("%s: got the error %v", name, err)
			}
		})
	}
}

// If this fails, a backup or restore that is repeated after a broken connection sends or saves half
// a file. Each try must start with a new body, and go to the node that the caller chose.
func TestStreamedBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": script("ok"), "n2": script("cut", "no_leader", "ok")}}
		opened, sunk := 0, 0
		a, err := n.newClient(t).Do(t.Context(), client.Call{
			Method: http.MethodPost, Path: wire.RouteRestore, Endpoint: "http://n2", WithRequestID: true,
			GetBody: func() (io.ReadCloser, int64, error) {
				opened++
				return io.NopCloser(strings.NewReader("image")), 5, nil
			},
			Sink: func(r io.Reader) error {
				if sunk++; sunk == 1 {
					return client.Retryable(errors.New("cut off"))
				}
				_, err := io.ReadAll(r)
				return err
			},
		})
		if err != nil || a.Status != http.StatusOK || opened != 4 || sunk != 2 {
			t.Errorf("%+v, %v; opened %d times, sunk %d", a, err, opened, sunk)
		}
		for _, s := range n.mutationsTo("/") {
			if s.host != "n2" || s.body != "image" {
				t.Errorf("sent %q to %s", s.body, s.host)
			}
		}
		broken := errors.New("disk full")
		a, err = n.newClient(t).Do(t.Context(), client.Call{
			Method: http.MethodPost, Path: wire.RouteRestore, Sink: func(io.Reader) error { sunk++; return broken },
		})
		if err != broken || a.Status != http.StatusOK || sunk != 3 {
			t.Errorf("%+v, %v; sunk %d times", a, err, sunk)
		}
		a, err = n.newClient(t).Do(t.Context(), client.Call{
			Method: http.MethodPost, Path: wire.RouteRestore, GetBody: func() (io.ReadCloser, int64, error) { return nil, 0, broken },
		})
		if err != broken || a != nil {
			t.Errorf("%+v, %v", a, err)
		}
	})
}

// Mistakes in a call must be reported before anything is sent. Otherwise they look like an unknown
// outcome.
func TestMisuse(t *testing.T) {
	for name, cfg := range map[string]client.Config{
		"no endpoint":     {},
		"a path":          {Endpoints: []string{"http://n1/v1"}},
		"no scheme":       {Endpoints: []string{"n1:8700"}},
		"a split token":   {Endpoints: []string{"http://n1"}, AuthToken: "a b"},
		"a negative time": {Endpoints: []string{"http://n1"}, Timeout: -1},
	} {
		if c, err := connect(t, cfg); err == nil {
			t.Errorf("%s: %v", name, c)
		}
	}
	n := &network{nodes: map[string]node{"n1": script("ok")}}
	c := n.newClient(t)
	for name, call := range map[string]func() error{
		"two tokens": func() error {
			_, err := c.Put(t.Context(), "k", nil, client.Fence(1), client.Fence(2))
			return err
		},
		"a base without an ID": func() error { _, err := c.Put(t.Context(), "k", nil, client.RequestBase(1)); return err },
		"a type for a delete":  func() error { _, err := c.Delete(t.Context(), "k", client.ContentType("text/plain")); return err },
		"a reason of two lines": func() error {
			_, err := c.Put(t.Context(), "k", nil, client.Reason("a\nb"))
			return err
		},
		"an ID too long": func() error {
			_, err := c.Put(t.Context(), "k", nil, client.RequestID(strings.Repeat("x", wire.MaxRequestIDBytes+1)))
			return err
		},
		"a condition on a transaction": func() error {
			_, err := c.Txn(t.Context(), "k", nil, client.If(client.Exists()))
			return err
		},
		"a lease too short": func() error { _, err := c.Lock(t.Context(), "k", client.LockOptions{TTL: 1}); return err },
		"a grace too long": func() error {
			_, err := c.Lock(t.Context(), "k", client.LockOptions{TTL: time.Second, Grace: time.Second})
			return err
		},
	} {
		if err := call(); err == nil || is[*client.UnavailableError](err) || is[*client.UnknownError](err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if len(n.mutationsTo("/")) > 0 {
		t.Errorf("sent %v", n.mutationsTo("/"))
	}
}

// A retry is refused, and the store has forgotten what happened to the first try. If this fails,
// the caller believes that nothing changed, although the first try may have taken effect.
func TestRefusedButUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodGet {
				return answer(http.StatusOK, wire.Status{Revision: 41}), nil
			}
			return answer(http.StatusConflict, wire.Problem{
				Code: wire.CodeStaleOwner, Status: http.StatusConflict, Outcome: wire.Unknown,
			}, "Content-Type: "+wire.TypeProblem), nil
		}}}
		_, err := n.newClient(t).Put(t.Context(), "k", nil)
		if !is[*client.UnknownError](err) || !is[*client.StaleOwnerError](err) {
			t.Errorf("%T %v", err, err)
		}
		if sent := len(n.mutationsTo(wire.RouteKV)); sent != 1 {
			t.Errorf("sent %d times", sent)
		}
	})
}

// If this fails, a program that resends a write during an outage hears that it never took effect.
func TestFailedResendStaysUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": script("no_leader")}}
		first := &client.UnknownError{RequestID: "r"}
		if _, err := n.newClient(t).Put(t.Context(), "k", nil, first.Resend()); !is[*client.UnknownError](err) {
			t.Errorf("%T %v", err, err)
		}
	})
}

// If this fails, a log says that nothing changed, although an earlier try may have taken effect.
func TestUnknownClaimsNothing(t *testing.T) {
	for _, code := range []wire.Code{wire.CodeNoLeader, wire.CodeTooLarge} {
		info, _ := wire.Lookup(code)
		text := (&client.UnknownError{Err: &client.Problem{Code: code, Detail: info.Text}}).Error()
		if strings.Contains(text, "Nothing was") || !strings.Contains(text, string(code)) {
			t.Error(text)
		}
	}
}

// If this fails, a wait that outlasts the store's records ends as unknown, although it holds no lock.
func TestForgottenAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			switch {
			case r.Method == http.MethodGet:
				return answer(http.StatusOK, wire.Status{Revision: 41}), nil
			case strings.HasPrefix(r.URL.Path, wire.RouteSeal):
				expired := wire.Problem{Code: wire.CodeRequestExpired, Status: http.StatusGone, Outcome: wire.Unknown}
				return answer(http.StatusGone, expired, "Content-Type: "+wire.TypeProblem), nil
			}
			return nil, io.ErrUnexpectedEOF
		}}}
		if _, err := n.newClient(t).Lock(t.Context(), "k", client.LockOptions{}); !is[*client.UnavailableError](err) {
			t.Errorf("%T %v", err, err)
		}
	})
}

// If this fails, a cluster without a quorum looks like a wrong address.
func TestNoLeaderIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{"n1": script("no_leader")}}
		_, err := n.newClient(t, "n1", "n2", "n3").Put(t.Context(), "k", []byte("v"))
		if !is[*client.UnavailableError](err) || !strings.Contains(err.Error(), "no_leader") {
			t.Errorf("with n2 and n3 down: %T %v", err, err)
		}
	})
}
