package admit

import (
	"context"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/internal/sys/memory"
)

const (
	// MaxWatchers limits the watches and long polls.
	MaxWatchers = 16_384
	// maxLinks limits the links. Further clients use plain HTTP.
	maxLinks = 16_384
	// maxBackups limits the backups that are sent at once. Each uses a core to compress,
	// and keeps everything that is overwritten meanwhile in memory.
	maxBackups = 2
	// maxVital limits the Vital requests above the limit. It is more than one address of strangers may have.
	maxVital = 256
)

// Limits are the limits of a node that its operator can set.
type Limits struct {
	Requests  int64 // at once, without those that wait
	Waiters   int64 // acquires that may wait for a lock
	Bodies    int64 // bytes of request bodies
	SmallBody int64 // a body of so many bytes or fewer doesn't count for its principal
	Answers   int64 // bytes of long answers
	Lists     int64 // bytes of old states from which callers read lists
	Failures  int64 // to authenticate, per second and address

	Members func() Members // required if a Caller has MayExceed
}

// Gate counts what all requests of a node use. It is safe for concurrent use.
type Gate struct {
	limits     Limits
	maxDelayed int64
	draining   context.Context // ends all delays of refusals

	// Of the node.
	requests atomic.Int64 // without those that wait
	waiting  [waits]atomic.Int64
	backups  atomic.Int64
	lists    atomic.Int64 // bytes
	bodies   memoryLimit
	answers  memoryLimit
	builders semaphore // of long lists
	spare    *sparePlaces

	deliveries  *deliveries
	lateReports lateReports

	// By principal.
	inFlight        inUse[string] // requests, without those that wait
	holdersInFlight inUse[string] // the same for renewals and releases
	watches         inUse[string] // with long polls
	writes          pacers
	renewals        pacers // and releases
	scans           oneAtATime
	quotaRefusals   *prometheus.CounterVec // also by limit
	throttled       *prometheus.CounterVec // likewise
	throttlings     throttlings

	// By address.
	strangers inUse[netip.Prefix] // requests without a principal
	failures  perSecond[netip.Prefix]

	// Refusals that are delayed.
	delayed          atomic.Int64
	delayedStrangers atomic.Int64 // with ErrStrangers
	strangerExit     semaphore
	refusalsMu       sync.Mutex // guards refusals
	refusals         Pacer
}

// NewGate returns a gate. When draining ends, it stops delaying refusals.
func NewGate(draining context.Context, limits Limits) *Gate {
	return &Gate{
		limits: limits, draining: draining, spare: newSparePlaces(limits), deliveries: newDeliveries(),
		maxDelayed: memory.Share(maxDelayed*delayedBytes, 16) / delayedBytes,
		bodies: memoryLimit{
			name: "bodies", what: "long request bodies", most: limits.Bodies, mostOfOne: limits.Bodies / 4,
			small: limits.SmallBody, isShort: memory.IsShort,
		},
		answers: memoryLimit{
			name: "answers", what: "long responses that nobody has read yet", most: limits.Answers, mostOfOne: limits.Answers / 2,
		},
		builders:     make(semaphore, max(1, runtime.GOMAXPROCS(0)/4)),
		strangerExit: make(semaphore, 1),
		quotaRefusals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_principal_refusals_total", Help: "Requests refused because their principal is at one of its limits.",
		}, []string{"principal", "limit"}),
		throttled: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_principal_throttled_total", Help: "Requests delayed or refused because their principal sends too fast.",
		}, []string{"principal", "limit"}),
	}
}

// Usage is what a node uses at one moment.
type Usage struct {
	Requests, Watchers, Links int64
	BodyBytes, ListBytes      int64
	AwaitingDelivery          int64
}

// Usage returns what the node uses now.
func (g *Gate) Usage() Usage {
	return Usage{
		Requests: g.requests.Load(), Watchers: g.waiting[ForChanges].Load(),
		Links:     g.waiting[ForCalls].Load() + g.waiting[ForFailover].Load(),
		BodyBytes: g.bodies.used.Load(), ListBytes: g.lists.Load(), AwaitingDelivery: g.deliveries.waiting.Load(),
	}
}

// Metrics returns the count of requests that exceeded a quota of their principal.
func (g *Gate) Metrics() prometheus.Collector { return g.quotaRefusals }

// ThrottlingMetrics returns the count of NoteThrottled.
func (g *Gate) ThrottlingMetrics() prometheus.Collector { return g.throttled }

// StartBackup counts a backup until EndBackup.
func (g *Gate) StartBackup() error {
	if !countUpTo(&g.backups, maxBackups) {
		return errOverloaded
	}
	return nil
}

// EndBackup ends what StartBackup began.
func (g *Gate) EndBackup() { g.backups.Add(-1) }

// ListLimit returns how much memory old states may take.
func (g *Gate) ListLimit() int64 { return g.limits.Lists }

// HoldLists sets how much memory old states take. No ticket has them, because they outlive the
// request for a page.
func (g *Gate) HoldLists(bytes int64) { g.lists.Store(bytes) }
