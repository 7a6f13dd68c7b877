package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/measure"
)

const (
	maxHeld = maxPending // requests; the next leader's queue would refuse more

	// A request is held for four of Raft's timeouts, within these bounds.
	minHoldTime = 2 * time.Second
	maxHoldTime = 5 * time.Second

	// Bounds of the pause between two tries, which is a quarter of the time so far.
	minHoldPause = 2 * time.Millisecond
	maxHoldPause = 100 * time.Millisecond
)

// heldRequests carries requests over a change of leaders, for callers that never retry. It repeats a request
// that found no leader, and so was certainly not applied.
//
// Only a node that was current a moment ago holds requests. One that is starting, cut off or without a majority
// refuses at once, so that its callers can go elsewhere.
type heldRequests struct {
	life    *lifetime.Lifetime
	age     func() time.Duration
	limit   time.Duration // of that age, and of the time for which a request is held
	places  chan struct{} // has a value for each held request
	results *prometheus.CounterVec
}

// The results of holding a request.
const (
	holdResumed = "resumed"
	holdExpired = "expired"
	holdFull    = "full"
)

func newHeldRequests(life *lifetime.Lifetime, age func() time.Duration, heartbeat time.Duration, m *measure.Metrics) *heldRequests {
	h := &heldRequests{life: life, age: age, limit: min(max(4*heartbeat, minHoldTime), maxHoldTime), places: make(chan struct{}, maxHeld)}
	h.results = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "fencekv_leader_waits_total",
		Help: "Requests that met a change of leaders. They resumed with a leader, expired without one, or found the node full of held requests.",
	}, []string{"result"})
	for _, result := range []string{holdResumed, holdExpired, holdFull} {
		h.results.WithLabelValues(result)
	}
	m.All = append(m.All, h.results)
	m.Gauge("fencekv_held_requests", "Requests that wait for the next leader now.", func() float64 { return float64(len(h.places)) })
	return h
}

// run calls try until it finds a leader, and returns its last error. It begins no try after patience.
func (h *heldRequests) run(ctx context.Context, patience time.Duration, try func() error) error {
	began := time.Now()
	err := try()
	if !foundNoLeader(err) || h.age() >= h.limit {
		return err
	}
	for refused := time.Now(); foundNoLeader(err); err = try() {
		held := time.Since(refused)
		pause := min(max(held/4, minHoldPause), maxHoldPause)
		result := holdExpired
		if max(held, h.age()) < h.limit && time.Since(began)+pause < patience {
			result = h.pause(ctx, pause)
		}
		if result != holdResumed {
			h.results.WithLabelValues(result).Inc()
			return err
		}
	}
	h.results.WithLabelValues(holdResumed).Inc()
	return err
}

// pause waits between two tries. A request has a place only meanwhile, because its next try may wait for a lock.
func (h *heldRequests) pause(ctx context.Context, d time.Duration) (result string) {
	select {
	case h.places <- struct{}{}:
		defer func() { <-h.places }()
	default:
		return holdFull
	}
	select {
	case <-time.After(d):
		return holdResumed
	case <-ctx.Done():
	case <-h.life.Ctx.Done():
	}
	return holdExpired
}

func foundNoLeader(err error) bool {
	failed, ok := errors.AsType[*Error](err)
	return ok && failed.Reason == NoLeader && !failed.Unknown
}

// Hold calls try, and returns its last error. While the leader changes, it calls try again after each *Error that
// says NoLeader and not applied. That lasts a few seconds at most. Propose and Read do this by themselves.
func (n *Node) Hold(ctx context.Context, try func() error) error {
	return n.held.run(ctx, maxPatience, try)
}
