package client_test

import (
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

// If this fails, a proxy drops a node that is too old to answer a waiting acquire in between.
func TestWaitAtOldNodeIsNeverSilentForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(10 * time.Minute)
		n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			if !strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
				return answer(http.StatusOK, wire.Fate{State: wire.RequestSealed}), nil
			}
			select {
			case <-time.After(time.Until(end)):
				return problem(wire.CodeLockHeld, wire.Facts{}), nil
			case <-r.Context().Done():
				return nil, r.Context().Err()
			case <-time.After(25*time.Second + time.Millisecond):
				t.Error("a request was silent for more than 25 s")
				return nil, io.ErrUnexpectedEOF
			}
		}}}
		if _, err := n.newClient(t).Lock(t.Context(), "k", client.LockOptions{Wait: time.Until(end)}); !refused[*client.LockHeldError](err) {
			t.Errorf("%T %v", err, err)
		}
		acquires := n.mutationsTo(wire.RouteAcquire)
		for i, a := range acquires[1:] {
			if gap := a.at.Sub(acquires[i].at); gap > 30*time.Second || a.header.Get(wire.HeaderRequestID) != acquires[i].header.Get(wire.HeaderRequestID) {
				t.Errorf("try %d comes after %s with %v, and loses its place", i+2, gap, a.header)
			}
		}
	})
}

// If this fails, a leader that freezes costs a waiter its place, which the next leader keeps for 10 s.
func TestWaiterLeavesFrozenNodeInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &lockServer{ttl: 9 * time.Second}
		n := &network{nodes: map[string]node{"n2": s.play, "n1": func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodGet {
				return s.play(r)
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		}}}
		lease, err := n.newClient(t, "n1", "n2").Lock(t.Context(), "k", client.LockOptions{TTL: s.ttl, Wait: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		defer lease.Release(t.Context())
		if acquires := n.mutationsTo(wire.RouteAcquire); acquires[1].at.Sub(acquires[0].at) > 8*time.Second {
			t.Errorf("the waiter came back after %s", acquires[1].at.Sub(acquires[0].at))
		}
	})
}

// If this fails, a program that has waited for a while hears "no answer" instead of why it was refused.
func TestRefusalBetweenParts(t *testing.T) {
	for _, code := range []wire.Code{wire.CodeLimitExceeded, wire.CodeSchemaViolation, wire.CodeForbidden, wire.CodeInvalidRequest} {
		synctest.Test(t, func(t *testing.T) {
			parts := 0
			n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
				switch {
				case r.Method == http.MethodGet:
					return answer(http.StatusOK, wire.Status{Revision: 41}), nil
				case strings.HasPrefix(r.URL.Path, wire.RouteSeal) && code != wire.CodeForbidden:
					return answer(http.StatusOK, wire.Fate{State: wire.RequestSealed}), nil
				}
				if parts++; parts == 1 {
					return answer(http.StatusAccepted, wire.Fate{State: wire.RequestWaiting}), nil
				}
				return problem(code, wire.Facts{}), nil
			}}}
			_, err := n.newClient(t).Lock(t.Context(), "k", client.LockOptions{Wait: time.Hour})
			if client.CodeOf(err) != code || is[*client.UnavailableError](err) || is[*client.UnknownError](err) {
				t.Errorf("%s: %T %v", code, err, err)
			}
		})
	}
}

// If this fails, a program can't use its own request ID again after a refusal. Or it hears "not applied" about
// a write whose credential has ended between two copies, which a node can't see without a base.
func TestOwnRequestIDThroughProxy(t *testing.T) {
	for code, want := range map[wire.Code]func(error) bool{
		wire.CodeTokenRequired: refused[*client.TokenRequiredError], wire.CodeUnauthenticated: is[*client.UnknownError],
	} {
		n := &network{nodes: map[string]node{"n1": func(*http.Request) (*http.Response, error) {
			refusal := problem(code, wire.Facts{})
			refusal.Header.Set(wire.HeaderProxied, "true")
			return refusal, nil
		}}}
		_, err := n.newClient(t).Put(t.Context(), "k", nil, client.RequestID("order-1"))
		if seals := n.mutationsTo(wire.RouteSeal); !want(err) || len(seals) > 0 {
			t.Errorf("%s: %T %v, after %d seals", code, err, err, len(seals))
		}
	}
}

// If this fails, a program hears "not applied" about a write that a proxy has sent twice, or writes it again.
func TestAnswerToSecondCopy(t *testing.T) {
	for _, row := range []struct {
		code   wire.Code
		facts  wire.Facts
		server []string
		sealed string // the state after a seal
		want   func(error) bool
	}{
		{wire.CodeNoLeader, wire.Facts{}, []string{"nginx"}, "", is[*client.UnknownError]},
		{wire.CodeTooManyRequests, wire.Facts{}, []string{"nginx"}, "", is[*client.UnknownError]},
		{wire.CodeRequestExpired, wire.Facts{Horizon: 99}, []string{"nginx"}, wire.RequestSealed, is[*client.RequestExpiredError]},
		{wire.CodeTokenRequired, wire.Facts{}, []string{"nginx"}, wire.RequestSealed, refused[*client.TokenRequiredError]},
		{wire.CodeTokenRequired, wire.Facts{}, []string{"nginx"}, wire.RequestApplied, is[*client.UnknownError]},
		{wire.CodeTokenRequired, wire.Facts{}, nil, "", refused[*client.TokenRequiredError]},
		{wire.CodeStaleOwner, wire.Facts{}, []string{"nginx"}, "", refused[*client.StaleOwnerError]},
		{wire.CodeForbidden, wire.Facts{}, []string{"nginx"}, "", refused[*client.Problem]},
		{wire.CodeUnauthenticated, wire.Facts{}, []string{"nginx"}, "", refused[*client.Problem]},
		{wire.CodeTokenRequired, wire.Facts{Applied: &wire.AppliedAt{Revision: 42}}, nil, "", is[*client.UnknownError]},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodGet {
					return answer(http.StatusOK, wire.Status{Revision: 41}), nil
				}
				if strings.HasPrefix(r.URL.Path, wire.RouteSeal) {
					return answer(http.StatusOK, wire.Fate{State: row.sealed}), nil
				}
				refusal := problem(row.code, row.facts)
				refusal.Header["Server"] = row.server
				return refusal, nil
			}}}
			_, err := n.newClient(t).Put(t.Context(), "k", nil)
			writes := n.mutationsTo(wire.RouteKV)
			if id := wire.HeaderRequestID; !row.want(err) || writes[0].header.Get(id) != writes[len(writes)-1].header.Get(id) {
				t.Errorf("%s from %s: %T %v, after %d writes", row.code, row.server, err, err, len(writes))
			}
		})
	}
}

// If this fails, a late copy of a write takes effect although it was sealed. A method states its scope, and
// Do must read the same one from the request.
func TestScopes(t *testing.T) {
	const scope = "app/d b/"
	ctx, fence := t.Context(), client.Fence(1)
	n := &network{nodes: map[string]node{}}
	c := n.newClient(t)
	errOf := func(_ any, err error) error { return err }
	for name, write := range map[string]func() error{
		"put":      func() error { return errOf(c.Put(ctx, scope, nil)) },
		"delete":   func() error { return errOf(c.Delete(ctx, scope)) },
		"ttl":      func() error { return errOf(c.PutWithTTL(ctx, scope, nil, time.Minute)) },
		"txn":      func() error { return errOf(c.Txn(ctx, scope, nil)) },
		"lock":     func() error { return errOf(c.Lock(ctx, scope, client.LockOptions{Wait: time.Minute})) },
		"revoke":   func() error { return errOf(c.Revoke(ctx, scope)) },
		"touch":    func() error { return errOf(c.Touch(ctx, scope, fence)) },
		"point":    func() error { return errOf(c.ReportPoint(ctx, scope, "postgres", fence)) },
		"rollback": func() error { return errOf(c.Rollback(ctx, scope, 0)) },
		"erase":    func() error { return errOf(c.Erase(ctx, scope)) },
		"policy":   func() error { return errOf(c.SetPolicy(ctx, scope, client.PolicyChange{})) },
	} {
		var raw client.Call
		n.set("n1", func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodGet {
				return script("ok")(r)
			}
			if sent := n.mutationsTo("/"); raw.Path == "" {
				raw = client.Call{Method: r.Method, Path: r.URL.EscapedPath(), Body: []byte(sent[len(sent)-1].body), WithRequestID: true}
			}
			refusal := problem(wire.CodeLimitExceeded, wire.Facts{})
			refusal.Header.Set(wire.HeaderProxied, "true")
			return refusal, nil
		})
		typedErr := write()
		for _, err := range []error{typedErr, errOf(c.Do(ctx, raw))} {
			if unknown, ok := errors.AsType[*client.UnknownError](err); !ok || unknown.Scope != scope {
				t.Errorf("%s: got %#v, want an unknown outcome in the scope %s", name, err, scope)
			}
		}
	}
}

// If this fails, a raw acquire takes "still waiting" for a grant, or waits longer than it has asked for.
func TestRawAcquireWaitsInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]node{}}
		n.set("n1", func(r *http.Request) (*http.Response, error) {
			if len(n.mutationsTo(wire.RouteAcquire)) != 1 {
				return script("ok")(r)
			}
			time.Sleep(5 * time.Second)
			return answer(http.StatusAccepted, wire.Fate{State: wire.RequestWaiting}), nil
		})
		a, err := n.newClient(t).Do(t.Context(), client.Call{
			Method: http.MethodPost, Path: wire.RouteAcquire + "k", Body: []byte(`{"future":1,"waitMs":60000}`),
			WithRequestID: true, Wait: time.Minute,
		})
		parts := n.mutationsTo(wire.RouteAcquire)
		if err != nil || a.Status != http.StatusOK || len(parts) != 2 || parts[1].body != `{"future":1,"waitMs":55000}`+"\n" {
			t.Errorf("got %+v, %v after the requests %v", a, err, parts)
		}
	})
}

// If this fails, programs can't read through a proxy that compresses.
func TestWeakETag(t *testing.T) {
	n := &network{nodes: map[string]node{"n1": func(*http.Request) (*http.Response, error) {
		return answer(http.StatusOK, "v", `ETag: W/"12"`), nil
	}}}
	if e, err := n.newClient(t).Get(t.Context(), "k"); err != nil || e.Revision != 12 {
		t.Errorf("%+v, %v", e, err)
	}
}
