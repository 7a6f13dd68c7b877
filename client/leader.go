package client

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file keeps calls from waiting for a connection to a leader that is not listed. A firewall may hide it, and
// the listed nodes forward calls.

// nextTarget is endpoints.next, but an unlisted leader comes first only if the client is connected to it.
// Otherwise the client connects in the background.
func (c *Client) nextTarget(r routing, tried []target) (next target, more bool) {
	next, more = c.endpoints.next(r, tried)
	if r.only != "" || r.prefer != anyLeader || c.endpoints.isListed(next) || c.isConnectedTo(next) {
		return next, more
	}
	leader := next
	r.prefer = listedLeader
	if next, more = c.endpoints.next(r, tried); next != leader {
		c.connectInBackground(leader, r)
	}
	return next, more
}

func (c *Client) isConnectedTo(t target) bool {
	ways := c.ways.at(t)
	connected := ways.shared.isConnected() || ways.reserved.isConnected()
	return connected && !c.endpoints.isDoubtful(t)
}

// connectInBackground asks the leader for its status, over the way that calls with this routing need.
func (c *Client) connectInBackground(leader target, r routing) {
	c.leaderProbe.start(func(ctx context.Context) {
		ways := c.ways.at(leader)
		w := ways.shared
		if r.renewal {
			w, ctx = ways.reserved, withReserved(ctx)
		}
		op := &Call{Method: http.MethodGet, Path: wire.RouteStatus, traffic: r.traffic}
		token, sent := c.AuthToken(), time.Now() // try might log in there, and other calls would wait for that
		deadline := sent.Add(c.cfg.tryTimeout())
		call, err := c.sendOverLink(ctx, w, op, token, sent, deadline)
		if _, err = c.finishTry(ctx, op, leader, token, sent, deadline, call, err); isNodesFault(ctx, err) {
			c.endpoints.switchFrom(leader, err)
		}
	})
}

// soleTask runs one goroutine at a time. The zero value is ready for use.
type soleTask struct {
	mu     sync.Mutex
	cancel context.CancelFunc // guarded by mu; nil while nothing runs
}

// start runs task, unless another one still runs.
func (s *soleTask) start(task func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	go func() {
		defer cancel()
		task(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.cancel = nil
	}()
}

func (s *soleTask) isRunning() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cancel != nil
}

func (s *soleTask) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil {
		s.cancel()
	}
}
