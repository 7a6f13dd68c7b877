package client

import (
	"context"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

// slowAfter is how long a handshake may take, or urgent requests get no response, before a target counts as slow.
const slowAfter = time.Second

// wayState is the state of a way's link, or of its HTTP connections. DESIGN.md has the transitions.
type wayState int

const (
	wayClosed    wayState = iota // there is no connection
	wayOpening                   // a lookup, a dial or a handshake is under way
	wayWorking                   // no response is overdue
	waySilent                    // a response is overdue, but the connection stays in use
	wayReplacing                 // it is silent, and a new one is opening
	wayRetired                   // it takes no new call, and closes after its last one
)

// way decides whether a connection to one target is opened, kept or retired. Nothing else spends the budgets.
// way_link.go has its rules for links, and way_http.go those for plain HTTP.
type way struct {
	all      *ways
	target   nodes.Target
	reserved bool       // it carries only renewals, see reserved.go
	losses   *lossiness // shared by both ways to the target

	// Guarded by all.mu.
	link, nextLink *upgrade  // the one in use, and the newest replacement under way; both may be nil
	pool, nextPool *httpPool // the same for plain HTTP, but pool is never nil
	overHTTP       bool      // calls don't wait for link, because it is late or the last Upgrade has failed
	urgent         *openRequests
	changed        chan struct{} // wakes the calls in wait; nil if there are none
}

// ways has a client's ways, and what they share.
type ways struct {
	client *Client

	mu            sync.Mutex // guards the fields below; is locked before linkConn.mu
	to            map[nodes.Target]wayPair
	budget        connectionBudget
	patientBudget connectionBudget
	allowance     connectionBudget // for lossy targets
}

type wayPair struct{ shared, reserved *way }

func newWays(c *Client) *ways {
	return &ways{
		client: c, to: map[nodes.Target]wayPair{},
		budget: connectionBudget{size: budgetSize}, patientBudget: connectionBudget{size: patientBudgetSize},
		allowance: connectionBudget{size: quickCopies},
	}
}

// at returns the ways to t.
func (all *ways) at(t nodes.Target) wayPair {
	all.mu.Lock()
	defer all.mu.Unlock()
	pair, known := all.to[t]
	if !known {
		losses := new(lossiness)
		urgent := &openRequests{paid: map[*httpRequest]bool{}}
		pair.shared = &way{all: all, target: t, losses: losses, urgent: urgent, pool: newHTTPPool()}
		pair.shared.pool.borrowed = !all.client.ownsTransport
		pair.reserved = &way{all: all, target: t, losses: losses, urgent: urgent, pool: newHTTPPool(), reserved: true}
		all.to[t] = pair
	}
	return pair
}

// each yields all ways. It needs all.mu.
func (all *ways) each(yield func(*way) bool) {
	for _, pair := range all.to {
		if !yield(pair.shared) || !yield(pair.reserved) {
			return
		}
	}
}

// close closes each connection as soon as it has no calls. Later calls open new ones.
func (all *ways) close() {
	var pools []*httpPool
	all.mu.Lock()
	for w := range all.each {
		w.link.retire()
		w.nextLink.retire()
		w.link, w.nextLink, w.overHTTP = nil, nil, false
		w.pool.endLingering()
		w.dropNextPool()
		pools = append(pools, w.pool)
	}
	all.mu.Unlock()
	for _, p := range pools {
		p.closeIdle()
	}
}

// isConnected reports whether the way has a link, or has had a response over HTTP lately.
func (w *way) isConnected() bool {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	return w.link.isOpen() || w.pool.isOpen()
}

// The callers of the methods below hold all.mu.

// spend takes a connection from the budget of a kind of traffic, but leaves so many for other uses. It returns
// nil if there are too few. Locks don't share their budget with following.
func (w *way) spend(t traffic.Kind, leave int) *payment {
	if t.Follows() {
		return w.all.patientBudget.spend(leave)
	}
	if t == traffic.Urgent && w.losses.isLossy() {
		if paid := w.all.allowance.spend(0); paid != nil {
			return paid
		}
	}
	return w.all.budget.spend(leave)
}

// wait unlocks all.mu until the next notify.
func (w *way) wait(ctx context.Context, deadline time.Time) error {
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	changed := w.changed
	w.all.mu.Unlock()
	defer w.all.mu.Lock()
	return fault.Await(ctx, changed, deadline)
}

func (w *way) notify() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}
