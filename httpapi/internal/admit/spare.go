package admit

import (
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/memory"
)

const (
	// maxQuietNode is the number of requests from which on a node has no spare places.
	maxQuietNode = 1024
	// maxQuietCluster is the same for writes at all members together. They meet in the leader's queue, and
	// must leave a quarter of it to other principals.
	maxQuietCluster = 3072
	// requestBytes is about the memory of a request, without its body.
	requestBytes = 32 << 10
)

// sparePlaces lets a principal exceed its default InFlight while the node is quiet. Many HTTP callers never
// retry, so a node that has the capacity should not refuse them.
//
// A higher default would let a few principals fill the node. A queue would hold unread bodies, which block the
// other streams of an HTTP/2 connection.
type sparePlaces struct {
	most      int64 // requests of a quiet node
	bodyBytes int64 // for each of these requests, on average
	members   func() Members

	forWrites atomic.Int64 // most, or this node's part of maxQuietCluster
	counted   atomic.Int64 // the Unix time of forWrites
	bodies    atomic.Int64 // bytes of the requests on spare places
}

// Members describes the cluster of a node.
type Members struct {
	Voters, Replicas int64
	IsReplica        bool // the node itself
}

func newSparePlaces(limits Limits) *sparePlaces {
	s := &sparePlaces{
		most:      min(limits.Requests/16, memory.Share(maxQuietNode*requestBytes, 8)/requestBytes),
		bodyBytes: limits.Bodies / 64 / maxQuietNode,
		members:   limits.Members,
	}
	s.forWrites.Store(s.most)
	return s
}

// quietRequests returns how many requests the node may have and still be quiet. Replicas have no spare places for
// writes, so that the voters keep more.
func (s *sparePlaces) quietRequests(write bool) int64 {
	if !write {
		return s.most
	}
	if now := time.Now().Unix(); s.counted.Swap(now) != now { // counting is too slow for each request
		var part int64
		if m := s.members(); !m.IsReplica {
			part = (maxQuietCluster - m.Replicas*fsm.DefaultPrincipalInFlight) / max(1, m.Voters)
		}
		s.forWrites.Store(min(s.most, part))
	}
	return s.forWrites.Load()
}

// takeSparePlace reports whether a request may continue although its principal has so many.
func (t *Ticket) takeSparePlace(caller Caller, inFlight int64, write bool) bool {
	t.spare = caller.MayExceed && max(inFlight, t.gate.requests.Load()) <= t.gate.spare.quietRequests(write)
	return t.spare
}

// isStillSpare reports whether the request took a spare place, and its principal is still above the default.
func (t *Ticket) isStillSpare() bool {
	return t.spare && t.inFlightCount().add(t.principal, 0) > fsm.DefaultPrincipalInFlight
}

// holdSpareBody limits the memory of the bodies on spare places. Only InFlight limits the short bodies of a
// principal, so they could otherwise keep out all others.
func (t *Ticket) holdSpareBody(bytes int64) error {
	if !t.spare || t.class == Holder {
		return nil
	}
	s, more := t.gate.spare, bytes-t.spareBytes
	t.spareBytes = bytes
	if s.bodies.Add(more) > s.quietRequests(true)*s.bodyBytes && more > 0 && t.isStillSpare() {
		return t.gate.refuseInFlight(t.principal, fsm.DefaultPrincipalInFlight)
	}
	return nil
}

func (t *Ticket) endSpare() {
	if t.spare {
		t.gate.spare.bodies.Add(-t.spareBytes)
		t.spare, t.spareBytes = false, 0
	}
}
