package keys

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
)

const (
	// maxCachedServices limits the decisions of a node.
	maxCachedServices = 4096

	// In a service with more than smallService reports, a decision also serves newer reports for a moment, which grows
	// with their number. Otherwise each report of a change would cause a walk over all others, see BenchmarkDecide.
	smallService   = 100
	pausePerReport = 30 * time.Microsecond
	maxPause       = 200 * time.Millisecond
)

// canaryCache lets the consumers of a service share one decision. Its zero value is empty.
type canaryCache struct {
	arrivals canaries.Arrivals

	mu       sync.Mutex // guards services
	services map[canaries.Service]*cachedService
}

// cachedService has the latest decision about a service.
type cachedService struct {
	watches *Watches
	service canaries.Service

	mu        sync.Mutex // guards the fields below, and is held during a decision
	decision  *canaries.Decision
	pauseEnds time.Time // from then on, newer reports count
	stamp, to uint64    // the service has that Stamp at these revisions and between them
	news      chan struct{}
	polls     int                // that wait for news
	stop      context.CancelFunc // ends follow; nil without polls
}

// canaryVerdict is a verdict, with the means to wait for the next one.
type canaryVerdict struct {
	canaries.Verdict
	takesPart bool
	service   *cachedService  // nil unless the verdict may change without a write of the layers
	news      <-chan struct{} // is closed then
}

// canaryVerdict says what a consumer of some layers may use. consumer is the key of its report, and may be empty.
func (s *Watches) canaryVerdict(c *call.Call, state *fsm.State, layers []string, consumer string, life canaries.Life) canaryVerdict {
	if consumer == "" {
		return canaryVerdict{}
	}
	service, takesPart := canaries.ServiceOf(state, c.Who, layers, consumer)
	if !takesPart {
		return canaryVerdict{}
	}
	cached := s.canaries.entry(s, service)
	decision, news := cached.decide(c.Context(), state, consumer)
	caller := canaries.Caller{Key: consumer, Life: life, Now: s.Access.Clock.Now(), Arrivals: &s.canaries.arrivals}
	v := canaryVerdict{Verdict: decision.For(state, caller), takesPart: true}
	if v.MayChange() {
		v.service, v.news = cached, news
	}
	return v
}

// entry returns the entry of a service. If the cache is full, a new one replaces any other.
func (c *canaryCache) entry(s *Watches, service canaries.Service) *cachedService {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached := c.services[service]; cached != nil {
		return cached
	}
	if c.services == nil {
		c.services = map[canaries.Service]*cachedService{}
	}
	for other := range c.services { // its polls still have it
		if len(c.services) < maxCachedServices {
			break
		}
		delete(c.services, other)
	}
	cached := &cachedService{watches: s, service: service, news: make(chan struct{})}
	c.services[service] = cached
	return cached
}

// decide returns the decision for a state, and a channel that is closed when a later one has news. consumer may be empty.
func (c *cachedService) decide(ctx context.Context, state *fsm.State, consumer string) (*canaries.Decision, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, old := c.watches.Access.Clock.Now(), c.decision
	if state.Revision() < c.stamp { // the request has read its state before the last write
		outdated := make(chan struct{})
		close(outdated)
		return canaries.Decide(state, c.service, now), outdated
	}
	hasSameStamp := c.advance(ctx, state)
	if hasSameStamp {
		if due := c.dueAt(state); (due.IsZero() || now.Before(due)) && !old.Overlooks(state, consumer) {
			return old, c.news
		}
	}
	c.decision, c.pauseEnds = canaries.Decide(state, c.service, now), now
	if size := c.decision.Size; size > smallService {
		c.pauseEnds = now.Add(min(time.Duration(size)*pausePerReport, maxPause))
	}
	if !hasSameStamp || c.decision.IsNewsSince(old) {
		close(c.news)
		c.news = make(chan struct{})
	}
	return c.decision, c.news
}

// advance reports whether a state has the Stamp of the decision. It needs c.mu.
func (c *cachedService) advance(ctx context.Context, state *fsm.State) bool {
	revision, stamp := state.Revision(), c.stamp
	if c.decision == nil || revision > c.to && c.mayBeOutdated(ctx, revision) {
		c.stamp = c.service.Stamp(state)
	}
	c.to = max(c.to, revision)
	return c.decision != nil && c.stamp == stamp
}

// mayBeOutdated searches the node's recent changes, to spare a walk over the layers. It needs c.mu.
func (c *cachedService) mayBeOutdated(ctx context.Context, upTo uint64) bool {
	if upTo-c.to > maxCheckedRevisions {
		return true
	}
	watcher, err := c.watches.Node.Watch(ctx, "", c.to)
	if err != nil {
		return true
	}
	defer watcher.Close()
	events, known, err := watcher.NewEvents()
	return err != nil || known < upTo || slices.ContainsFunc(events, func(e *watch.Event) bool {
		return slices.ContainsFunc(e.Changes, c.service.MayOutdate)
	})
}

// dueAt returns when the decision must be made again for a state, or zero. It needs c.mu.
func (c *cachedService) dueAt(state *fsm.State) time.Time {
	until := c.decision.Until
	if c.decision.IsCurrent(state) || !until.IsZero() && until.Before(c.pauseEnds) {
		return until
	}
	return c.pauseEnds
}

// await keeps the decision current until the result is called. So thousands of polls need not watch the reports.
func (c *cachedService) await() (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.polls++
	if c.polls == 1 {
		var ctx context.Context
		ctx, c.stop = context.WithCancel(context.Background())
		go c.follow(ctx)
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.polls--
		if c.polls == 0 {
			c.stop()
		}
	}
}

func (c *cachedService) follow(ctx context.Context) {
	for ctx.Err() == nil {
		state, _ := c.watches.States.Stale()
		c.decide(ctx, state, "")
		c.mu.Lock()
		due, isCurrent := c.dueAt(state), c.decision.IsCurrent(state)
		c.mu.Unlock()
		var timeout <-chan time.Time
		if !due.IsZero() {
			timeout = time.After(due.Sub(c.watches.Access.Clock.Now()))
		}
		if isCurrent {
			c.awaitWrite(ctx, state.Revision(), timeout)
			continue
		}
		select {
		case <-timeout:
		case <-ctx.Done():
		}
	}
}

// awaitWrite waits for a write that may change the decision.
func (c *cachedService) awaitWrite(ctx context.Context, after uint64, timeout <-chan time.Time) {
	watchers, err := c.watches.watchAll(ctx, c.service.DependsOn(), after)
	defer closeAll(watchers)
	if err != nil { // there was a restore, or too many changes
		return
	}
	select {
	case <-watchers[0].Ready():
	case <-timeout:
	case <-ctx.Done():
	}
}
