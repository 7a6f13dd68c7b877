package admit

import (
	"context"
	"sync"
)

// StartScan waits until a principal may read much of the store, such as old changes. It may do one
// scan at a time, so that those who want many don't keep the others waiting. Call end after it, unless
// there is an error. Without access control there is no principal, and nobody waits.
func (g *Gate) StartScan(ctx context.Context, principal string) (end func(), err error) {
	if principal == "" {
		return func() {}, nil
	}
	return g.scans.acquire(ctx, principal)
}

// StartBuilding waits until the request may build a long list, unless it may already. That is a scan,
// and all of them together get a quarter of the processors, or one. If each of a thousand callers
// built its own list at once, Raft would have to wait.
func (t *Ticket) StartBuilding(ctx context.Context, principal string) error {
	if t.endBuilding != nil {
		return nil
	}
	endScan, err := t.gate.StartScan(ctx, principal)
	if err != nil {
		return err
	}
	builders := t.gate.builders
	if err := builders.acquire(ctx); err != nil {
		endScan()
		return err
	}
	t.endBuilding = func() { builders.release(); endScan() }
	return nil
}

// EndBuilding lets the next request build its list. It does nothing without StartBuilding.
func (t *Ticket) EndBuilding() {
	if t.endBuilding != nil {
		t.endBuilding()
		t.endBuilding = nil
	}
}

// semaphore has as many holders as its capacity, at most.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }

// oneAtATime has a semaphore of one for each principal that uses it.
type oneAtATime struct {
	mu sync.Mutex // guards of
	of map[string]*sharedSemaphore
}

type sharedSemaphore struct {
	semaphore
	users int // who hold it or wait for it; guarded by oneAtATime.mu
}

func (o *oneAtATime) acquire(ctx context.Context, principal string) (release func(), err error) {
	o.mu.Lock()
	if o.of == nil {
		o.of = make(map[string]*sharedSemaphore)
	}
	own := o.of[principal]
	if own == nil {
		own = &sharedSemaphore{semaphore: make(semaphore, 1)}
		o.of[principal] = own
	}
	own.users++
	o.mu.Unlock()
	leave := func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if own.users--; own.users == 0 {
			delete(o.of, principal)
		}
	}
	if err := own.acquire(ctx); err != nil {
		leave()
		return nil, err
	}
	return func() { own.release(); leave() }, nil
}
