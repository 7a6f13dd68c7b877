package cluster

import (
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/memory"
)

// Limits of the proposals that wait for Raft. A refused caller pauses for a second, so the queue has
// room for thousands of them. A still longer one would only add delay under overload.
const (
	maxPending      = 4_096
	maxPendingBytes = 64 << 20
)

// proposalQueue holds the proposals that wait for Raft. When it is full it refuses more. If it
// grew instead, callers would give up before their proposals reached the front.
type proposalQueue struct {
	waiting  chan *proposal
	bytes    atomic.Int64 // of those that wait
	maxBytes int64
	gatherer gatherer
	renewals chan *proposal // they are small, so only their number counts
	reports  chan *proposal // the renewals of reports, which can wait
}

func newProposalQueue(most int, maxBytes int64) *proposalQueue {
	q := &proposalQueue{waiting: make(chan *proposal, most), maxBytes: memory.Share(maxBytes, 16), renewals: make(chan *proposal, maxPendingRenewals)}
	q.reports = make(chan *proposal, maxPendingRenewals)
	q.gatherer.complete = make(chan struct{}, 1)
	return q
}

// add puts p into the queue, or refuses it. The last sixteenth is for releases, because a lock that
// is not released keeps others waiting.
func (q *proposalQueue) add(p *proposal, op fsm.Op) error {
	if renewal, ok := op.(*fsm.Renew); ok {
		queue := q.renewals
		if fsm.IsReport(renewal.Resource) {
			queue = q.reports
		}
		select {
		case queue <- p:
			return nil
		default:
			return &Error{Reason: Overloaded, RetryAfter: time.Second}
		}
	}
	most, maxBytes := cap(q.waiting), q.maxBytes
	if op.Kind() != fsm.KindRelease {
		most -= most / 16
		maxBytes -= maxBytes / 16
	}
	size := int64(len(p.entry))
	if q.bytes.Add(size) <= maxBytes && len(q.waiting) < most {
		select {
		case q.waiting <- p:
			q.gatherer.noteLength(len(q.waiting))
			return nil
		default:
		}
	}
	q.bytes.Add(-size)
	return &Error{Reason: Overloaded, RetryAfter: time.Second}
}

// fillGroup appends waiting proposals to those that the caller has received from the queue, until
// the group has most of them, or mostBytes. It does not block.
func (q *proposalQueue) fillGroup(group []*proposal, most, mostBytes int) []*proposal {
	size := 0
	for _, p := range group {
		size += len(p.entry)
	}
	q.bytes.Add(-int64(size))
	for len(group) < most && size < mostBytes {
		select {
		case p := <-q.waiting:
			q.bytes.Add(-int64(len(p.entry)))
			size += len(p.entry)
			group = append(group, p)
		default:
			return group
		}
	}
	return group
}

// refuseAll answers everything that is still waiting when the node stops.
func (q *proposalQueue) refuseAll() {
	for {
		var p *proposal
		select {
		case p = <-q.waiting:
		case p = <-q.renewals:
		case p = <-q.reports:
		default:
			return
		}
		if p.claim() {
			p.finish(answer{err: &Error{Reason: NotReady, Err: lifetime.ErrStopping}})
		}
	}
}
