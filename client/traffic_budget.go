package client

import (
	"sync"
	"time"
)

const (
	// budgetSize is enough for one failover behind a load balancer: both links, and each once more.
	budgetSize   = 4
	budgetRefill = 5 * time.Second // for one connection

	// maxLinger is how long a handshake or an urgent request stays under way for the sake of later calls.
	maxLinger = 20 * time.Second
)

// connectionBudget limits how often a client replaces a connection because that is slow. The node may be
// overloaded, and a handshake costs it more than many calls. Connections that are refused or break cost nothing.
// The zero value is full, and nil has no limit.
type connectionBudget struct {
	mu     sync.Mutex
	fullAt time.Time
}

// spend reports whether a connection may be replaced now, and counts it.
func (b *connectionBudget) spend() bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	missing := max(time.Until(b.fullAt), 0) + budgetRefill
	if missing > budgetSize*budgetRefill {
		return false
	}
	b.fullAt = time.Now().Add(missing)
	return true
}
