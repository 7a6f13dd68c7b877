package client

import (
	"errors"
	"sync"
	"time"
)

const (
	// budgetSize is enough for one failover behind a load balancer: both links, and each once more.
	budgetSize = 4
	// patientBudgetSize lets a follower pass two frozen nodes.
	patientBudgetSize = 2
	budgetRefill      = 15 * time.Second // for one connection

	// slowAfter is how long a handshake may take, or urgent requests get no response, before a target counts as slow.
	slowAfter = time.Second
	// maxLinger is how long a handshake or an urgent request stays under way for the sake of later calls.
	maxLinger = 20 * time.Second
)

var errSlow = errors.New("the client still waits for a node that is slow")

// connectionBudget limits the connections that a client opens because another one is slow, or slow to open. The
// node may be overloaded, and a handshake costs it more than many calls. Connections that are refused or break cost
// nothing. A nil budget has no limit.
type connectionBudget struct {
	size int

	mu      sync.Mutex // guards the fields below
	fullAt  time.Time
	opening map[*upgrade]struct{}
}

// budgetOf returns the budget for the links of a kind of traffic. Locks don't share theirs with following.
func (c *Client) budgetOf(t traffic) *connectionBudget {
	if t.follows() {
		return &c.patientBudget
	}
	return &c.budget
}

// spend reports whether the budget has a connection, and counts it.
func (b *connectionBudget) spend() bool { return b.spendAbove(0) }

// spendAbove is spend, but leaves so many for other uses.
func (b *connectionBudget) spendAbove(left int) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	missing := max(time.Until(b.fullAt), 0) + budgetRefill
	if missing > time.Duration(b.size-left)*budgetRefill {
		return false
	}
	b.fullAt = time.Now().Add(missing)
	return true
}

// refund undoes spend, for a connection that has burdened no node.
func (b *connectionBudget) refund() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fullAt = b.fullAt.Add(-budgetRefill)
}

// isOpening reports whether calls wait for a link to any target.
func (b *connectionBudget) isOpening() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for u := range b.opening {
		if !u.background.Load() {
			return true
		}
	}
	return false
}

// noteOpening notes an attempt until end is called.
func (b *connectionBudget) noteOpening(u *upgrade) (end func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.opening == nil {
		b.opening = map[*upgrade]struct{}{}
	}
	b.opening[u] = struct{}{}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.opening, u)
	}
}
