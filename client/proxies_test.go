package client_test

import (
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

// If this fails, a program hears "not applied" about a write that a proxy has sent twice, or writes it again.
func TestAnswerToSecondCopy(t *testing.T) {
	for _, row := range []struct {
		code   wire.Code
		facts  wire.Facts
		server []string
		want   func(error) bool
	}{
		{wire.CodeNoLeader, wire.Facts{}, []string{"nginx"}, is[*client.UnknownError]},
		{wire.CodeTooManyRequests, wire.Facts{}, []string{"nginx"}, is[*client.UnknownError]},
		{wire.CodeRequestExpired, wire.Facts{Horizon: 99}, []string{"nginx"}, is[*client.RequestExpiredError]},
		{wire.CodeTokenRequired, wire.Facts{}, []string{"nginx"}, refused[*client.TokenRequiredError]},
		{wire.CodeTokenRequired, wire.Facts{Applied: &wire.AppliedAt{Revision: 42}}, nil, is[*client.UnknownError]},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodGet {
					return answer(http.StatusOK, wire.Status{Revision: 41}), nil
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

// If this fails, programs can't read through a proxy that compresses.
func TestWeakETag(t *testing.T) {
	n := &network{nodes: map[string]node{"n1": func(*http.Request) (*http.Response, error) {
		return answer(http.StatusOK, "v", `ETag: W/"12"`), nil
	}}}
	if e, err := n.newClient(t).Get(t.Context(), "k"); err != nil || e.Revision != 12 {
		t.Errorf("%+v, %v", e, err)
	}
}
