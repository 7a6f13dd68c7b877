package nodes

import (
	"context"
	"sync"

	"github.com/fencekv/fencekv/client/internal/fault"
)

// This file keeps calls from waiting for a connection to a leader that is not listed. A firewall may hide it, and
// the listed nodes forward calls.

// Next returns where to send a try, but none of tried. It also reports whether more targets may be left. An unlisted
// leader comes first only if the client is connected to it. Otherwise the client connects in the background.
func (c *Chooser) Next(r Routing, tried []Target) (next Target, more bool) {
	next, more = c.next(r, tried)
	if r.Only != "" || r.Prefer != AnyLeader || c.IsListed(next) || c.cfg.IsConnected(next) && !c.IsDoubtful(next) {
		return next, more
	}
	leader := next
	r.Prefer = ListedLeader
	if next, more = c.next(r, tried); next != leader {
		c.connectInBackground(leader, r)
	}
	return next, more
}

func (c *Chooser) connectInBackground(leader Target, r Routing) {
	c.connecting.start(func(ctx context.Context) {
		if err := c.cfg.Connect(ctx, leader, r); fault.BlamesNode(ctx, err) {
			c.SwitchFrom(leader, err)
		}
	})
}

// IsConnecting reports whether Config.Connect runs.
func (c *Chooser) IsConnecting() bool { return c.connecting.isRunning() }

// StopConnecting cancels Config.Connect, if it runs.
func (c *Chooser) StopConnecting() { c.connecting.stop() }

// Leader returns the leader that calls may go to, or zero if there is none.
func (c *Chooser) Leader() Target {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader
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
