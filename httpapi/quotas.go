package httpapi

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// quotas limit what one principal can use up at this node, and how often one address can fail to
// authenticate. So the others can still work.
type quotas struct {
	maxFailures int64 // per second and address

	requests  inUse[string] // by principal, without those that wait
	holders   inUse[string] // the same for renewals and releases
	watches   inUse[string] // by principal, with long polls
	writes    writePacer
	renewals  writePacer              // and releases
	strangers inUse[netip.Prefix]     // requests without a principal, by address
	failures  perSecond[netip.Prefix] // by address

	refusals *prometheus.CounterVec // by principal and limit
}

func newQuotas(maxFailures int64) *quotas {
	return &quotas{
		maxFailures: maxFailures,
		refusals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_principal_refusals_total", Help: "Requests refused because their principal is at one of its limits.",
		}, []string{"principal", "limit"}),
	}
}

// renewalsPerWrite is how many renewals and releases a principal may send for each write. With the default
// limits, that is enough to renew the locks that it may have.
const renewalsPerWrite = 4

// startRequest counts a request until endRequest, and delays it if its principal writes too fast.
func (q *quotas) startRequest(c *call) error {
	delay, err := q.countRequest(c)
	if err != nil {
		return err
	}
	return sleep(c.Context(), delay)
}

// countRequest counts a request until endRequest, for its principal or as a stranger's. Renewals and
// releases are counted separately, and may be twice as many. A holder that can't renew
// loses its lock. It returns how long a write must be delayed.
func (q *quotas) countRequest(c *call) (time.Duration, error) {
	who, most := c.who.Principal, c.permission.limits
	switch {
	case forwardedBy(c.Request) != "": // the other node has counted it
		return 0, nil
	case c.needs == nil: // everybody may send it, so nobody has looked who did
		return 0, q.startStranger(c)
	case who == "": // no access control
		return 0, nil
	}
	holder := isFromLockHolder(c.URL.Path)
	if holder {
		most.InFlight *= 2
	}
	c.principal = who
	if q.countOf(c).add(who, 1) > most.InFlight {
		return 0, q.refuse(who, "inFlight", most.InFlight, "requests at once")
	}
	if !mutates(c.Method) {
		return 0, nil
	}
	writes, rate, what := &q.writes, most.Rate, "writes per second"
	if holder {
		writes, rate, what = &q.renewals, min(most.Rate, math.MaxInt64/renewalsPerWrite)*renewalsPerWrite, "renewals and releases per second"
	}
	delay := writes.delay(who, rate, time.Now())
	if delay > maxWriteDelay {
		return 0, q.refuse(who, "rate", rate, what)
	}
	return delay, nil
}

// countOf returns where c counts for its principal. Many renewals must not keep its writes out.
func (q *quotas) countOf(c *call) *inUse[string] {
	if isFromLockHolder(c.URL.Path) {
		return &q.holders
	}
	return &q.requests
}

// sleep waits for d, or until ctx ends. Then it returns why.
func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endRequest ends what startRequest began. It may be called again.
func (q *quotas) endRequest(c *call) {
	if c.principal != "" {
		q.countOf(c).add(c.principal, -1)
		c.principal = ""
	}
	q.endStranger(c)
}

// resumeRequest counts a request for its principal again after it has waited for a lock, and reports whether
// that is within the limit. Otherwise a caller could leave any number of answers unread.
func (q *quotas) resumeRequest(c *call) bool {
	if c.who.Principal == "" || forwardedBy(c.Request) != "" {
		return true
	}
	c.principal = c.who.Principal
	return q.countOf(c).add(c.principal, 1) <= c.permission.limits.InFlight
}

// startWatch counts a watch or long poll of a principal until endWatch.
func (q *quotas) startWatch(c *call) error {
	who, most := c.who.Principal, c.permission.limits.Watches
	if who == "" {
		return nil
	}
	c.watcher = who
	if q.watches.add(who, 1) > most {
		return q.refuse(who, "watches", most, "watches and long polls")
	}
	return nil
}

func (q *quotas) endWatch(c *call) {
	if c.watcher != "" {
		q.watches.add(c.watcher, -1)
		c.watcher = ""
	}
}

func (q *quotas) refuse(principal, limit string, most int64, what string) *problem {
	q.refusals.WithLabelValues(principal, limit).Inc()
	return &problem{
		code: wire.CodeTooManyRequests, retryAfter: time.Second, facts: wire.Facts{Limit: limit, Bound: most},
		detail: fmt.Sprintf("the principal %s may have %d %s at this node. Wait as long as Retry-After says, or have an administrator raise its limit %q", principal, most, what, limit),
	}
}

// limitFailure returns what to answer instead of err. Callers who fail to authenticate are told so only
// a few times a second. Those with a valid credential don't notice, even at the same address.
func (q *quotas) limitFailure(r *http.Request, err error) error {
	if asProblem(err).code != wire.CodeUnauthenticated || q.failures.add(NetworkOf(addressOf(r)), time.Now()) <= q.maxFailures {
		return err
	}
	return errStrangers
}

// errStrangers is the answer to callers without a valid credential or right if there are many at their
// address.
var errStrangers = &problem{
	code: wire.CodeTooManyRequests, retryAfter: time.Second,
	detail: "too many requests from this address have no valid credential, or no right to what they ask for. Nothing was changed. Check your credential, and send the request again later",
}

// maxStrangers limits the requests from one address whose caller is not known to have a right. So they
// can't take all places, whether they send slowly or don't read their answers.
//
// Those with a credential or right that the node doesn't know wait for a newer state, and all continue at
// the same moment. If there were thousands, Raft would have to wait for them.
const maxStrangers = 100

// startStranger counts such a request until endStranger, unless it counts already.
func (q *quotas) startStranger(c *call) error {
	network := NetworkOf(addressOf(c.Request))
	if c.stranger.IsValid() || !network.IsValid() {
		return nil
	}
	if q.strangers.add(network, 1) > maxStrangers {
		q.strangers.add(network, -1)
		return errStrangers
	}
	c.stranger = network
	return nil
}

func (q *quotas) endStranger(c *call) {
	if c.stranger.IsValid() {
		q.strangers.add(c.stranger, -1)
		c.stranger = netip.Prefix{}
	}
}

// addressOf returns the address of the client that sent r, also if another node forwarded it. It is
// not valid if the client has none, for example at the admin socket.
func addressOf(r *http.Request) netip.Addr {
	text := r.RemoteAddr
	if forwardedBy(r) != "" {
		text, _ = headerValue(r.Header, headerAddress)
	}
	address, _ := netip.ParseAddrPort(text)
	return address.Addr().Unmap()
}

// NetworkOf returns the addresses that belong to the same client as this one. With IPv6, each has a
// whole network to choose from.
func NetworkOf(address netip.Addr) netip.Prefix {
	bits := address.BitLen()
	if address.Is6() {
		bits = 64
	}
	network, _ := address.Prefix(bits)
	return network
}

// inUse counts what callers use at the moment. It remembers only those who use something.
type inUse[K comparable] struct {
	mu     sync.Mutex // guards counts
	counts map[K]int64
}

// add changes a count, and returns it.
func (u *inUse[K]) add(caller K, change int64) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.counts == nil {
		u.counts = make(map[K]int64)
	}
	count := u.counts[caller] + change
	if u.counts[caller] = count; count == 0 {
		delete(u.counts, caller)
	}
	return count
}

const (
	// writeBurst is how far a principal may be ahead of its rate without a delay.
	writeBurst = 100 * time.Millisecond
	// maxWriteDelay is how long a write may be delayed. Those that would have to wait longer are refused.
	maxWriteDelay = time.Second
)

// writePacer spreads the writes of each principal over time. If a principal could send those of a whole
// second at once, all others would have to wait for them.
type writePacer struct {
	mu  sync.Mutex           // guards due
	due map[string]time.Time // when the next write of a principal is due
}

// delay returns how long to delay a write. Above maxWriteDelay, the write doesn't count.
func (p *writePacer) delay(principal string, rate int64, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due == nil || len(p.due) >= maxCounted {
		p.due = make(map[string]time.Time) // forgets principals that no longer exist
	}
	due := p.due[principal]
	if earliest := now.Add(-writeBurst); due.Before(earliest) {
		due = earliest
	}
	delay := due.Sub(now)
	if delay <= maxWriteDelay {
		p.due[principal] = due.Add(time.Second / time.Duration(rate))
	}
	return delay
}

// perSecond counts what callers have done in the current second.
type perSecond[K comparable] struct {
	mu     sync.Mutex // guards the fields below
	second int64      // Unix time
	counts map[K]int64
}

// maxCounted has room for all principals.
const maxCounted = fsm.MaxPrincipals

// add counts one more, and returns how many there are in this second. If there are too many callers to
// remember, the rest of them share a count.
func (p *perSecond[K]) add(caller K, now time.Time) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if second := now.Unix(); p.counts == nil || second != p.second {
		p.second, p.counts = second, make(map[K]int64)
	}
	if _, known := p.counts[caller]; !known && len(p.counts) >= maxCounted {
		caller = *new(K)
	}
	p.counts[caller]++
	return p.counts[caller]
}
