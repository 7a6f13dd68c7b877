package client_test

import (
	"encoding/json"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, callers sleep long after a new leader is ready, or don't give a busy node its time.
func TestRetryAfterDuringElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := bubble.Start(t, 1)
		forward := server.Nodes[0].Proxy()
		for code, want := range map[wire.Code]int64{wire.CodeNoLeader: 4, wire.CodeOverloaded: 1} {
			var tries atomic.Int64
			node := server.Serve(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != wire.RouteKV || tries.Add(1) > 3 {
					forward.ServeHTTP(w, r)
					return
				}
				w.Header().Set(wire.HeaderNode, "n1")
				w.Header().Set("Content-Type", wire.TypeProblem)
				w.Header().Set("Retry-After", "60") // longer than the call may take
				w.WriteHeader(http.StatusServiceUnavailable)
				_ = json.NewEncoder(w).Encode(wire.Problem{Code: code, Status: http.StatusServiceUnavailable, Outcome: wire.NotApplied})
			})))
			c := server.Connect(client.Config{Endpoints: []string{node}})
			if _, err := c.List(t.Context(), ""); tries.Load() != want || (err == nil) != (code == wire.CodeNoLeader) {
				t.Errorf("%s: %d tries, want %d: %v", code, tries.Load(), want, err)
			}
		}
	})
}
