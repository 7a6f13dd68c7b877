package admin

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Limits for the answer of another member.
const (
	healthTimeout  = call.ReadyTimeout + time.Second
	maxHealthBytes = 1 << 20
)

// GetClusterHealth asks all members how they are doing. The console needs that, because a browser can
// only call the node that served the page.
//
// It answers a client for all members, and another member for this node only. Like GetStatus, it
// needs no leader.
func (h *Health) GetClusterHealth(w http.ResponseWriter, c *call.Call) error {
	allowed := h.Access.MayDiagnose(c, h.Node.Access())
	if call.ForwardedBy(c.Request) != "" {
		own := wire.MemberHealth{Health: wire.HealthUnknown}
		if allowed {
			own = h.ownHealth(c.Context())
		}
		call.SendOK(w, &own)
		return nil
	}
	if !allowed {
		if err := h.Access.Require(c); err != nil { // the credential may be new
			return err
		}
	}
	members := describeCluster(h.Node, h.Name).Members
	all := make([]wire.MemberHealth, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			if m.Name == h.Name {
				all[i] = h.ownHealth(c.Context())
			} else if err := h.askHealth(c, m.Name, &all[i]); err != nil {
				h.Log.Debug("ask for health", "member", m.Name, "error", err)
				all[i] = wire.MemberHealth{Health: wire.HealthUnreachable}
			}
			all[i].Member = m
		})
	}
	asking.Wait()
	call.SendOK(w, &wire.ClusterHealth{Members: all, Node: h.Name})
	return nil
}

// askHealth uses the connection for forwarded requests, so the caller's secret stays on this node.
func (h *Health) askHealth(c *call.Call, member string, into *wire.MemberHealth) error {
	ctx, cancel := context.WithTimeout(c.Context(), healthTimeout)
	defer cancel()
	caller, err := json.Marshal(c.Who)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+member+wire.RouteClusterHealth, nil)
	if err != nil {
		return err
	}
	request.Header.Set(call.HeaderCaller, string(caller))
	answer, err := h.Forwarder.RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		into.Health = wire.HealthUnknown
		return nil
	}
	return json.NewDecoder(io.LimitReader(answer.Body, maxHealthBytes)).Decode(into)
}

func (h *Health) ownHealth(ctx context.Context) wire.MemberHealth {
	ctx, cancel := context.WithTimeout(ctx, call.ReadyTimeout)
	defer cancel()
	own := wire.MemberHealth{Health: wire.HealthReady}
	if h.Node.Ready(ctx) != nil {
		own.Health = wire.HealthNotReady
	}
	state, _ := h.Node.Stale()
	own.Status = h.fullStatus(state)
	own.Traffic, own.Lag = h.Metrics.Summarize()
	return own
}
