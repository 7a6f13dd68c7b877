package cluster

import (
	"sync/atomic"
	"time"
)

// Limits of the proposals that wait for Raft.
const (
	maxPending      = 1_024
	maxPendingBytes = 64 << 20
)

// proposalQueue holds the proposals that wait for Raft. When it is full it refuses more. If it
// grew instead, callers would give up before their proposals reached the front.
type proposalQueue struct {
	waiting  chan *proposal
	bytes    atomic.Int64 // of those that wait
	maxBytes int64
}

func newProposalQueue(most int, maxBytes int64) *proposalQueue {
	return &proposalQueue{waiting: make(chan *proposal, most), maxBytes: maxBytes}
}

// add puts p into the queue, or refuses it. The last sixteenth is for the holders of locks.
func (q *proposalQueue) add(p *proposal, holder bool) error {
	most, maxBytes := cap(q.waiting), q.maxBytes
	if !holder {
		most -= most / 16
		maxBytes -= maxBytes / 16
	}
	size := int64(len(p.entry))
	if q.bytes.Add(size) <= maxBytes && len(q.waiting) < most {
		select {
		case q.waiting <- p:
			return nil
		default:
		}
	}
	q.bytes.Add(-size)
	return &Error{Reason: Overloaded, RetryAfter: time.Second}
}

// nextGroup appends first, which the caller has received from the queue, to group, and then
// whatever else is waiting, up to the size of a group. It does not block.
func (q *proposalQueue) nextGroup(group []*proposal, first *proposal) []*proposal {
	group = append(group, first)
	size := len(first.entry)
	q.bytes.Add(-int64(size))
	for len(group) < maxGroup && size < maxGroupBytes {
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
		select {
		case p := <-q.waiting:
			if p.claim() {
				p.finish(answer{err: &Error{Reason: NotReady, Err: errStopping}})
			}
		default:
			return
		}
	}
}
