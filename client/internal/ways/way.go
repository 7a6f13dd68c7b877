package ways

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

// slowAfter is how long a handshake may take, or urgent requests get no response, before a target counts as slow.
const slowAfter = time.Second

// wayState is the state of a way's link, or of its HTTP connections. client/DESIGN.md has the transitions.
type wayState int

const (
	wayClosed    wayState = iota // there is no connection
	wayOpening                   // a lookup, a dial or a handshake is under way
	wayWorking                   // no response is overdue
	waySilent                    // a response is overdue, but the connection stays in use
	wayReplacing                 // it is silent, and a new one is opening
	wayRetired                   // it takes no new call, and closes after its last one
)

// Way decides whether a connection to one target is opened, kept or retired. Nothing else spends the budgets.
type Way struct {
	Target nodes.Target

	all    *Set
	losses *lossiness // shared by both ways to the target

	// Guarded by all.mu.
	link, nextLink *upgrade  // the one in use, and the newest replacement under way; both may be nil
	pool, nextPool *httpPool // the same for plain HTTP, but pool is never nil
	overHTTP       bool      // calls don't wait for link, because it is late or the last Upgrade has failed
	urgent         *openRequests
	changed        chan struct{} // wakes the calls in wait; nil if there are none
}

// isConnected reports whether the way has a link, or has had a response over HTTP lately.
func (w *Way) isConnected() bool {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	return w.link.isOpen() || w.pool.isOpen()
}

// The callers of the methods below hold all.mu.

// spend takes a connection from the budget of a kind of traffic, but leaves so many for other uses. It returns
// nil if there are too few. Locks don't share their budget with following.
func (w *Way) spend(t traffic.Kind, leave int) *payment {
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
func (w *Way) wait(ctx context.Context, deadline time.Time) error {
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	changed := w.changed
	w.all.mu.Unlock()
	defer w.all.mu.Lock()
	return fault.Await(ctx, changed, deadline)
}

func (w *Way) notify() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}
