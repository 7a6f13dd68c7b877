package admit

import (
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// throttlingShown is for how long a principal learns that it was throttled.
const throttlingShown = time.Hour

// throttlings remembers when each principal was last slowed by one of its limits.
type throttlings struct {
	report func(principal string, t wire.Throttled) // may be nil

	mu   sync.Mutex // guards last
	last map[string]throttling
}

type throttling struct {
	wire.Throttled
	at, reported time.Time
}

// ReportThrottling has report called about once a second for each principal that is throttled. Call it
// before the first request.
func (g *Gate) ReportThrottling(report func(principal string, t wire.Throttled)) {
	g.throttlings.report = report
}

// NoteThrottled counts a request that a limit of its principal has delayed or refused.
func (g *Gate) NoteThrottled(principal, limit string, bound int64) {
	g.throttled.WithLabelValues(principal, limit).Inc()
	t, now := &g.throttlings, time.Now()
	t.mu.Lock()
	if t.last == nil || len(t.last) >= maxCounted {
		t.last = make(map[string]throttling) // forgets principals that no longer exist
	}
	own := throttling{wire.Throttled{Limit: limit, Bound: bound}, now, t.last[principal].reported}
	due := now.Sub(own.reported) >= time.Second
	if due {
		own.reported = now
	}
	t.last[principal] = own
	t.mu.Unlock()
	if due && t.report != nil {
		t.report(principal, own.Throttled)
	}
}

// Throttled returns how a principal was last throttled, or nil if it has not been lately.
func (g *Gate) Throttled(principal string) *wire.Throttled {
	g.throttlings.mu.Lock()
	defer g.throttlings.mu.Unlock()
	own, found := g.throttlings.last[principal]
	if !found || time.Since(own.at) > throttlingShown {
		return nil
	}
	own.AgoMs = time.Since(own.at).Milliseconds()
	return &own.Throttled
}
