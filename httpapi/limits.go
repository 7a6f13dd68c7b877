package httpapi

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/memory"
)

const (
	// maxWatchers limits the watches and long polls.
	maxWatchers = 16_384
	// maxLinks limits the links. Further clients use plain HTTP.
	maxLinks = 16_384
	// maxBackups limits the backups that are sent at once. Each uses a core to compress,
	// and keeps everything that is overwritten meanwhile in memory.
	maxBackups = 2
)

// limits counts the requests that a node is handling, and their memory. It refuses
// whatever exceeds a limit.
type limits struct {
	maxRequests int64
	maxWaiters  int64
	maxLists    int64
	maxDelayed  int64
	bodyTimeout time.Duration // for a caller to send a body

	requests atomic.Int64 // without waiters and watchers
	waiters  atomic.Int64 // acquires that may wait for a lock
	watchers atomic.Int64 // watches and long polls
	backups  atomic.Int64 // backups being sent
	lists    atomic.Int64 // bytes that openLists may keep in memory

	bodies   memoryLimit
	answers  memoryLimit   // only long ones
	reads    turns         // of principals, for long lists and old changes
	builders chan struct{} // holds a value for each long list that is being built

	delayed   atomic.Int64 // refusals that wait
	strangers atomic.Int64 // answers with errStrangers that wait

	quotas   *quotas
	refusals refusalPacer
	turn     chan struct{}   // holds a value while an answer with errStrangers has its turn
	draining context.Context // ends all delays
}

func newLimits(cfg Config, draining context.Context) *limits {
	return &limits{
		maxRequests: cfg.MaxRequests, maxWaiters: cfg.MaxWaiters,
		maxLists: cfg.MaxLists, bodyTimeout: cfg.BodyTimeout,
		maxDelayed: memory.Share(maxDelayed*delayedBytes, 16) / delayedBytes,
		bodies:     memoryLimit{name: "bodies", what: "long request bodies", most: cfg.MaxBodies, mostOfOne: cfg.MaxBodies / 4, small: firstBodyPart, isShort: memory.IsShort},
		answers:    memoryLimit{name: "answers", what: "long answers that nobody has read yet", most: cfg.MaxAnswers, mostOfOne: cfg.MaxAnswers / 2},
		builders:   make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4)),
		quotas:     newQuotas(cfg.MaxFailures),
		turn:       make(chan struct{}, 1), draining: draining,
	}
}

// startRequest counts a request until endRequest.
func (l *limits) startRequest(path string) error {
	most := l.maxRequests
	if !isFromLockHolder(path) {
		most -= most / 16
	}
	if l.requests.Add(1) > most {
		l.requests.Add(-1)
		return overloaded()
	}
	return nil
}

func (l *limits) endRequest() { l.requests.Add(-1) }

// isFromLockHolder reports whether a request renews or releases a lock. Even a busy node
// must accept these. A holder that can't renew loses its lock, and a lock that can't be
// released keeps others waiting.
func isFromLockHolder(path string) bool {
	return strings.HasPrefix(path, wire.RouteRenew) || strings.HasPrefix(path, wire.RouteRelease)
}

// startWaiting counts a request as a waiter or watcher instead, until endWaiting. So requests
// that wait for long can't keep out the others.
func (l *limits) startWaiting(c *call, count *atomic.Int64, most int64, who string) error {
	if count.Add(1) > most {
		count.Add(-1)
		return &problem{
			code: wire.CodeOverloaded, retryAfter: time.Second,
			detail: fmt.Sprintf("the node already serves %d %s, the most it can. Use another node", most, who),
		}
	}
	l.quotas.endRequest(c)
	l.requests.Add(-1)
	c.waiting = count
	return nil
}

func (l *limits) endWaiting(c *call) {
	if c.waiting != nil {
		l.requests.Add(1)
		c.waiting.Add(-1)
		c.waiting = nil
	}
}

// startBackup counts a backup until endBackup.
func (l *limits) startBackup() error {
	if l.backups.Add(1) > maxBackups {
		l.backups.Add(-1)
		return overloaded()
	}
	return nil
}

func (l *limits) endBackup() { l.backups.Add(-1) }

// isDelayed reports whether err says that the caller sends too much, or that all do.
func isDelayed(err error) bool {
	code := asProblem(err).code
	return code == wire.CodeOverloaded || code == wire.CodeTooManyRequests
}

// delayRefusal delays the answer to such an error. Call done when the answer is sent. Until then, the
// request must not count in requests.
//
// Refusing a request costs time too. A node that refuses as fast as it is asked has no time
// left for Raft, and loses its leadership. So it sends such refusals at a limited rate. A
// connection of HTTP/1.1 brings no other request until its answer is out, and one of HTTP/2 at
// most maxStreams. Hanging up doesn't end the delay, or callers could do that to send more.
func (l *limits) delayRefusal(w http.ResponseWriter, r *http.Request, err error) (delayed bool, done func()) {
	count, strangers := &l.delayed, asProblem(err) == errStrangers
	if strangers {
		count = &l.strangers
	}
	done = func() { count.Add(-1) }
	if count.Add(1) > l.maxDelayed {
		if forwardedBy(r) == "" {
			w.Header().Set("Connection", "close") // over HTTP/2, other requests of the connection still end well
		}
		return false, done
	}
	if strangers {
		l.awaitTurn(r)
		return true, done
	}
	_ = sleep(l.draining, l.refusals.delay(time.Now())) // a node that shuts down answers at once
	return true, done
}

// maxDelayed limits the refusals that are delayed, those with errStrangers and all others. Each takes
// about delayedBytes of memory.
const (
	maxDelayed   = 8192
	delayedBytes = 20_000
)

// strangerInterval is the least time between two answers with errStrangers.
const strangerInterval = time.Millisecond

// awaitTurn returns when an answer with errStrangers may go out. They go out one by one. If each had its
// own time instead, all that are due would go out together after the node was slow for a moment, and
// make it slow again.
func (l *limits) awaitTurn(r *http.Request) {
	if r.ProtoMajor == 2 {
		r.Body.Close() // frees the part that has arrived, up to 1 MiB
	}
	select {
	case l.turn <- struct{}{}:
		time.Sleep(strangerInterval)
		<-l.turn
	case <-l.draining.Done():
	}
}

const (
	refusalInterval = 500 * time.Microsecond
	maxRefusalDelay = time.Second // for refusals in turn. Any others take up to twice as long
)

// refusalPacer spreads refusals over time.
type refusalPacer struct {
	mu   sync.Mutex
	next time.Time // when the next refusal may go out
}

// delay returns how long to delay a refusal that is ready now.
func (p *refusalPacer) delay(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(now) {
		p.next = now
	}
	delay := p.next.Sub(now)
	if delay > maxRefusalDelay {
		// The delay is random, because callers that are answered together also return together.
		return maxRefusalDelay + rand.N(maxRefusalDelay)
	}
	p.next = p.next.Add(refusalInterval)
	return delay
}
