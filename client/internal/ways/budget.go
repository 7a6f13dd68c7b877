package ways

import "time"

const (
	// budgetSize is enough for one failover behind a load balancer: both links, and each once more.
	budgetSize = 4
	// patientBudgetSize lets a follower pass two frozen nodes.
	patientBudgetSize = 2
	budgetRefill      = 15 * time.Second // for one connection
)

// connectionBudget limits the connections that a client opens because another one is slow, or slow to open. The
// node may be overloaded, and a handshake costs it more than many calls. It is guarded by Set.mu.
type connectionBudget struct {
	size   int
	fullAt time.Time
}

// spend takes one connection. It returns nil if fewer than leave would remain.
func (b *connectionBudget) spend(leave int) *payment {
	missing := max(time.Until(b.fullAt), 0) + budgetRefill
	if missing > time.Duration(b.size-leave)*budgetRefill {
		return nil
	}
	b.fullAt = time.Now().Add(missing)
	return &payment{from: b}
}

// payment is one connection from a budget. A connection that is free has a nil payment.
type payment struct {
	from *connectionBudget // nil after the refund
}

// refund undoes the payment, for a connection that has burdened no node. Only the first call counts.
func (p *payment) refund() {
	if p != nil && p.from != nil {
		p.from.fullAt = p.from.fullAt.Add(-budgetRefill)
		p.from = nil
	}
}
