package client

import (
	"math"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

// This file has what differs for the lease of a report. It is renewed after 5 s. Rollouts take it for overdue after
// 7.5 s, and it expires after 15 s.

// reportHedgeAfter lets a report leave a frozen node before it is overdue.
const reportHedgeAfter = 1500 * time.Millisecond

// reportLastCalls are the times since the last renewal at which one try skips the backoff.
var reportLastCalls = [...]time.Duration{7 * time.Second, 13400 * time.Millisecond}

func (l *Lease) routing() nodes.Routing {
	if l.traffic == traffic.Patient {
		return nodes.Routing{Prefer: nodes.SameNode, Traffic: traffic.Patient}
	}
	return urgentRenewals
}

// copyRouting is routing for the copies of a renewal. It ignores a crowd, which may be over when they are due.
func (l *Lease) copyRouting() nodes.Routing {
	if l.traffic == traffic.Patient {
		return nodes.Routing{Prefer: nodes.SameNode}
	}
	return urgentRenewals
}

// nextTraffic returns the traffic of the next try to renew.
func (l *Lease) nextTraffic() traffic.Kind {
	l.mu.Lock()
	defer l.mu.Unlock()
	kind := l.traffic
	for l.untilLastCallLocked() <= 0 {
		l.lastCalls++
		kind = traffic.Prompt
	}
	return kind
}

// untilLastCall limits the pause after a renewal that has failed. It is positive.
func (l *Lease) untilLastCall() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.untilLastCallLocked(), time.Millisecond)
}

// untilLastCallLocked needs l.mu.
func (l *Lease) untilLastCallLocked() time.Duration {
	if l.traffic != traffic.Patient || l.lastCalls == len(reportLastCalls) {
		return math.MaxInt64
	}
	return reportLastCalls[l.lastCalls] - l.elapsed(time.Now())
}

// patienceWith returns how much longer a renewal needs no copy, because its node has shown since then that it is only
// busy. In an election or without a leader, that node refuses the renewal by itself. But it may be unable to commit, so
// the patience ends before the report is overdue, or before it expires. A crowd is another reason to wait.
func (l *Lease) patienceWith(node nodes.Target, sent time.Time, tries int) time.Duration {
	if l.traffic != traffic.Patient {
		return 0
	}
	if l.client.nodes.IsKept(node) {
		return minContact
	}
	conn := l.client.ways.At(node).Shared.CurrentLink(l.client.AuthToken())
	if tries > 1 || conn == nil || !conn.IsHeardSince(sent) {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(l.untilLastCallLocked(), reportHedgeAfter)
}
