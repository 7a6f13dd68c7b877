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
	// maxQuietCluster is the same for all members together. Their writes meet in the leader's queue, and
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
	most         int64 // requests of a quiet node, in a small cluster
	bodyBytes    int64 // for each of these requests, on average
	countMembers func() int

	members atomic.Int64
	counted atomic.Int64 // the Unix time of members
}

func newSparePlaces(limits Limits) *sparePlaces {
	return &sparePlaces{
		most:         min(limits.Requests/16, memory.Share(maxQuietNode*requestBytes, 8)/requestBytes),
		bodyBytes:    limits.Bodies / 32 / maxQuietNode,
		countMembers: limits.Members,
	}
}

// quietRequests returns how many requests the node may have and still be quiet.
func (s *sparePlaces) quietRequests() int64 {
	if now := time.Now().Unix(); s.counted.Swap(now) != now {
		s.members.Store(int64(s.countMembers())) // too slow for each request
	}
	return min(s.most, maxQuietCluster/max(1, s.members.Load()))
}

// takeSparePlace reports whether a request may continue although its principal has so many.
func (t *Ticket) takeSparePlace(caller Caller, inFlight int64) bool {
	t.spare = caller.MayExceed && max(inFlight, t.gate.requests.Load()) <= t.gate.spare.quietRequests()
	return t.spare
}

// checkSpareBody refuses a request on a spare place if bodies take too much memory. Only InFlight limits the
// short bodies of a principal, so they could otherwise keep out all others.
func (t *Ticket) checkSpareBody() error {
	g := t.gate
	if t.spare && t.class != Holder && g.bodies.used.Load() > g.spare.quietRequests()*g.spare.bodyBytes {
		return g.refuseInFlight(t.principal, fsm.DefaultPrincipalInFlight)
	}
	return nil
}
