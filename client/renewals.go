package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/httpapi/wire"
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
	var w *ways.Way
	var conn *links.Conn
	if slices.ContainsFunc(leases, func(l *Lease) bool { return l.traffic == traffic.Urgent }) {
		w = c.ways.At(c.renewalTarget()).ForRenewal(token)
		conn = w.CurrentLink(token)
	}
	ids, started := randomid.Many(len(leases)), make([]*renewal, 0, len(leases))
	for i, l := range leases {
		if conn != nil && l.traffic == traffic.Urgent && l.ctx.Err() == nil {
			r := spareRenewals.Get().(*renewal)
			*r = renewal{lease: l, token: token}
			if r.queue(w, conn, ids[i], sent) {
				started = append(started, r)
				continue
			}
		}
		l.continueAlone(l.renewUnlessEnded)
	}
	if len(started) > 0 {
		conn.Flush()
		c.awaitRenewals(started, late)
	}
}

// queue queues the renewal on conn, if that needs no waiting.
func (r *renewal) queue(w *ways.Way, conn *links.Conn, id string, sent time.Time) bool {
	l := r.lease
	r.request = link.Call{Op: link.Renew, Key: l.granted.Resource, LeaseID: l.granted.LeaseID, RequestID: id}
	r.call = l.client.newLinkCall(w, conn, sent, sent.Add(l.client.cfg.tryTimeout()))
	return r.call.TryQueue(&r.request)
}

func (c *Client) awaitRenewals(started []*renewal, late <-chan struct{}) {
	for i, r := range started {
		l, call := r.lease, r.call
		switch ended, err := call.Await(late); {
		case !ended:
			rest := func() error { return r.finish(call.Wait(l.ctx)) }
			l.continueAlone(func() error { return l.hedge(l.ctx, call.answer.endpoint, call.Conn, call.answer.Sent, rest) })
		case err != nil || !call.HasResult():
			l.continueAlone(func() error { return r.finish(err) })
		default:
			if i == len(started)-1 {
				c.learnRevision(call.Conn.Store, call.Result.Revision)
				c.nodes.Learn(call.answer.endpoint, call.Conn.Store, call.Node.Leader)
				c.nodes.Backoff.NoteResponse(call.answer.endpoint, nodes.Served)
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

// finish does the rest of Lease.renew, after the wait for the answer has ended with err.
func (r *renewal) finish(err error) error {
	l, call := r.lease, r.call
	if errors.Is(err, links.ErrRetired) { // the node has not run it
		return l.renewUnlessEnded()
	}
	op := newCompact(&r.request)
	op.WithRequestID, op.RequestID, op.traffic = true, r.request.RequestID, l.traffic
	endpoint := call.answer.endpoint
	a, err := l.client.finishTry(l.ctx, &op, endpoint, r.token, call.answer.Sent, call.Deadline(), call, err)
	return l.noteRenewal(endpoint, a, err)
}

func (op *Call) isRenewal() bool {
	return op.compact != nil && op.compact.Op == link.Renew || strings.HasPrefix(op.Path, wire.RouteRenew)
}

// renewalTarget returns where urgent renewals go.
func (c *Client) renewalTarget() nodes.Target {
	next, _ := c.nodes.Next(urgentRenewals, nil)
	return next
}

// reserveConnection opens the connection for renewals before they need it. The renewer calls it regularly.
func (c *Client) reserveConnection() {
	endpoint, token := c.renewalTarget(), c.AuthToken()
	if c.nodes.IsConnecting() { // renewals will probably go there
		return
	}
	if needsRequest := c.ways.At(endpoint).Reserve(token); !needsRequest {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.cfg.tryTimeout())
	defer cancel()
	if response, err := c.sendHTTP(ctx, &Call{Method: http.MethodGet, Path: wire.RouteHealth, reserved: true}, endpoint, token); err == nil {
		_, _ = links.ReadBody(response, maxAnswer) // only the connection matters
		response.Body.Close()
	}
}
