package client_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A node that is cut off names an old revision. If this fails, that makes writes to a healthy cluster
// fail, or a write that the store has forgotten runs twice.
func TestOutdatedBase(t *testing.T) {
	mine := []client.WriteOption{client.RequestID("mine"), client.RequestBase(41)}
	for _, test := range []struct {
		first   string    // what the node that is cut off does with the write
		refusal wire.Code // of the leader, for the old base
		options []client.WriteOption
		again   bool
	}{
		{"no_leader", wire.CodeRequestExpired, nil, true},
		{"no_leader", wire.CodeStaleOwner, nil, true},
		{"no_leader", wire.CodeRequestExpired, mine, false},
		{"cut", wire.CodeRequestExpired, nil, false},
		{"outcome_unknown", wire.CodeStaleOwner, nil, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{"n1": script(test.first), "n2": func(r *http.Request) (*http.Response, error) {
				if r.Header.Get(wire.HeaderRequestBase) == "1005" {
					return script("ok")(r)
				}
				info, _ := wire.Lookup(test.refusal)
				p := wire.Problem{Code: test.refusal, Status: info.Status, Outcome: wire.Unknown, Facts: wire.Facts{Horizon: 1000, Revision: 1005}}
				return answer(p.Status, p, "Content-Type: "+wire.TypeProblem), nil
			}}}
			_, err := n.newClient(t, "n1", "n2").Put(t.Context(), "k", nil, test.options...)
			ids := map[string]bool{}
			for _, try := range n.mutationsTo(wire.RouteKV) {
				ids[try.header.Get(wire.HeaderRequestID)] = true
			}
			if test.again != (err == nil) || test.again != (len(ids) == 2) || !test.again && !is[*client.UnknownError](err) {
				t.Errorf("%s, then %s: got %v with %d request IDs", test.first, test.refusal, err, len(ids))
			}
		})
	}
}

// If this fails, an event of a later release makes a watch miss changes or reconnect for ever.
func TestUnknownEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&network{nodes: map[string]node{"n1": func(*http.Request) (*http.Response, error) {
			a := answer(http.StatusOK, nil)
			a.Body = io.NopCloser(strings.NewReader(`{"type":"hint"}
				{"type":"hint","revision":99}
				{"revision":"soon","changes":7,"type":"hint"}
				{"type":"change","revision":6,"changes":[{"key":"k"}]}`))
			return a, nil
		}}}).newClient(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for e, err := range c.Watch(ctx, "", 5) {
			if err != nil || e.Revision != 6 {
				t.Errorf("got %v, %v, want the change at revision 6", e, err)
			}
			break
		}
	})
}
