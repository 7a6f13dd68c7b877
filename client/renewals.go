package client

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// sharedWait returns how long renewals that are sent together share a goroutine and a timer. After
// that each gets its own, so that one that hangs does not hide the answers to the others.
func sharedWait(leases []*Lease) time.Duration {
	wait := clockCheckInterval
	for _, l := range leases {
		wait = min(wait, (l.ttl-l.grace)/30)
	}
	return wait
}

// renewal is one try to renew a lease, sent together with others.
type renewal struct {
	lease   *Lease
	token   string // the credential that it was sent with
	request link.Call
	call    *linkCall
}

var spareRenewals = sync.Pool{New: func() any { return new(renewal) }}

// renewTogether renews the leases with one goroutine and one system call. It only handles prompt
// successes of urgent leases on a link. Any other renewal continues in its own goroutine.
func (c *Client) renewTogether(leases []*Lease) {
	// In the order of their grants, leases are close in memory, here and in the store.
	slices.SortFunc(leases, func(a, b *Lease) int { return cmp.Compare(a.Token(), b.Token()) })
	wait, late := sharedWait(leases), make(chan struct{})
	defer time.AfterFunc(wait, func() {
		close(late)
		for _, l := range leases {
			l.endIfExpired()
		}
	}).Stop()
	sent := time.Now()
	for _, l := range leases {
		if l.endsWithin(sent, wait) { // after a suspend, Context must end before another renewal is tried
			l.endIfExpired()
		}
	}
	token := c.AuthToken()
	var endpoint nodes.Target
	var conn *linkConn
	if slices.ContainsFunc(leases, func(l *Lease) bool { return l.traffic == traffic.Urgent }) {
		endpoint = c.renewalTarget()
		conn = c.renewalWay(endpoint, token).currentLink(token)
	}
	ids, started := randomid.Many(len(leases)), make([]*renewal, 0, len(leases))
	for i, l := range leases {
		if conn != nil && l.traffic == traffic.Urgent && l.ctx.Err() == nil {
			r := spareRenewals.Get().(*renewal)
			*r = renewal{lease: l, token: token}
			if r.queue(conn, endpoint, ids[i], sent) {
				started = append(started, r)
				continue
			}
		}
		l.continueAlone(l.renewUnlessEnded)
	}
	if len(started) > 0 {
		conn.frames.FlushSoon()
		c.awaitRenewals(started, late)
	}
}

// queue queues the renewal on conn, if that needs no waiting.
func (r *renewal) queue(conn *linkConn, endpoint nodes.Target, id string, sent time.Time) bool {
	l := r.lease
	r.request = link.Call{Op: link.Renew, Key: l.granted.Resource, LeaseID: l.granted.LeaseID, RequestID: id}
	payload := r.request.Append(make([]byte, 0, 256))
	r.call = conn.spare.Get().(*linkCall)
	*r.call = linkCall{
		conn: conn, done: r.call.done, answer: Answer{Sent: sent, endpoint: endpoint},
		deadline: sent.Add(l.client.cfg.tryTimeout()),
		op:       link.Renew, request: &r.request, lane: &conn.holders, cost: link.Cost(len(payload), 0),
	}
	return conn.tryQueue(r.call, payload)
}

func (c *Client) awaitRenewals(started []*renewal, late <-chan struct{}) {
	for i, r := range started {
		switch l, call := r.lease, r.call; {
		case !receive(call.done, late):
			rest := func() error { return r.finish(call.wait(l.ctx, false)) }
			l.continueAlone(func() error { return l.hedge(l.ctx, call.answer.endpoint, call.conn, call.answer.Sent, rest) })
		case call.err != nil || call.answer.compact == nil:
			l.continueAlone(func() error { return r.finish(call.err) })
		default:
			if i == len(started)-1 {
				c.learnRevision(call.conn.store, call.result.Revision)
				c.nodes.Learn(call.answer.endpoint, call.conn.store, call.node.Leader)
			}
			l.scheduleRenewal(l.noteRenewal(call.answer.endpoint, &call.answer, nil))
			spareRenewals.Put(r)
		}
	}
}

// continueAlone gives the rest of a renewal its own goroutine, and the lease its own timer.
func (l *Lease) continueAlone(rest func() error) {
	l.endIfExpired()
	go func() { l.scheduleRenewal(rest()) }()
}

// receive waits for a value from done. It returns false if late is closed and there is none.
func receive(done, late <-chan struct{}) bool {
	if len(done) > 0 { // much cheaper than select
		<-done
		return true
	}
	select {
	case <-done:
		return true
	case <-late:
		return false
	}
}

// finish does the rest of Lease.renew, after the wait for the answer has ended with err.
func (r *renewal) finish(err error) error {
	l, call := r.lease, r.call
	if errors.Is(err, errRetired) { // the node has not run it
		return l.renewUnlessEnded()
	}
	op := newCompact(&r.request)
	op.WithRequestID, op.RequestID, op.traffic = true, r.request.RequestID, l.traffic
	endpoint := call.answer.endpoint
	a, err := l.client.finishTry(l.ctx, &op, endpoint, r.token, call.answer.Sent, call.deadline, call, err)
	return l.noteRenewal(endpoint, a, err)
}
