package ways

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file has the rules by which a way opens, keeps and retires HTTP connections. net/http lets nobody choose a
// connection, so the way replaces a whole pool. That also rids it of the idle siblings of a dead connection.

// openRequests counts the urgent requests and their handshakes that have reached a target, over either way.
type openRequests struct {
	count int
	since time.Time             // when the first one after a node's last response began; zero if there is none
	paid  map[*httpRequest]bool // those under way whose connection has come from a budget
}

func (o *openRequests) begin() {
	o.count++
	if o.since.IsZero() {
		o.since = time.Now()
	}
}

func (o *openRequests) end(served bool) {
	o.count--
	if served || o.count == 0 {
		o.since = time.Time{}
	}
}

// refundBefore refunds the requests that still hang after a later one's prompt response. A proxy also sends some
// replacements to its frozen node.
func (o *openRequests) refundBefore(began time.Time) {
	for r := range o.paid {
		if r.began.Before(began) {
			r.paid.refund()
		}
	}
}

// beginRequest chooses the pool for a request. It returns fault.ErrSlow if the budget holds the request back.
func (w *Way) beginRequest(ctx context.Context, t traffic.Kind) (*httpRequest, error) {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	for w.httpState(t) == wayReplacing && time.Now().Before(w.nextPool.sharedUntil) {
		_ = w.wait(ctx, w.nextPool.sharedUntil) // after that, this request may try a connection too
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	r := &httpRequest{way: w, pool: w.pool, traffic: t, began: time.Now()}
	if state := w.httpState(t); state == waySilent || state == wayReplacing {
		if r.pool, r.paid = w.choosePool(t); r.pool == nil {
			return nil, fault.ErrSlow
		}
	}
	if t == traffic.Urgent && r.paid != nil {
		w.urgent.paid[r] = true
	}
	r.pool.usedAt, r.pool.hasSpare = r.began, false
	r.responses = r.pool.responses
	return r, nil
}

// noteFault closes the idle connections after a try has failed with err, so that the next one looks its name up
// and may reach another server. They stay if the target is only slow, because that is a matter for the budget. To
// close them would also end the handshakes that later calls could use.
func (w *Way) noteFault(err error) {
	w.all.mu.Lock()
	pool, slow := w.pool, w.isOverdue()
	w.all.mu.Unlock()
	if !slow && !errors.Is(err, context.DeadlineExceeded) {
		pool.closeIdle()
	}
}

// hasHTTPConnection reports whether a request can expect an open connection.
func (w *Way) hasHTTPConnection() bool {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	return w.pool.isOpen()
}

// isCold reports whether no HTTP connection was ever opened, or it will soon close because it is idle.
func (w *Way) isCold() bool {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	usedLately := func(p *httpPool) bool { return p != nil && time.Since(p.usedAt) <= links.IdleTimeout/2 }
	return !usedLately(w.pool) && !usedLately(w.nextPool)
}

// The callers of the methods below hold all.mu.

// httpState returns the state for a kind of traffic. Only urgent requests don't wait for a timeout as the sign of
// silence. It never returns wayClosed or wayOpening, because a pool that works dials by itself.
func (w *Way) httpState(t traffic.Kind) wayState {
	overdue := t == traffic.Urgent && w.isOverdue()
	switch {
	case !overdue && !w.pool.lostCall:
		return wayWorking
	case w.nextPool != nil:
		return wayReplacing
	}
	return waySilent
}

// isOverdue reports whether urgent requests have had no response for too long.
func (w *Way) isOverdue() bool {
	limit := slowAfter
	if w.losses.isLossy() {
		limit = QuickCopyAfter
	}
	return !w.urgent.since.IsZero() && time.Since(w.urgent.since) >= limit
}

// choosePool returns the pool for a request while the way is silent, or nil if the request must not be sent.
func (w *Way) choosePool(t traffic.Kind) (*httpPool, *payment) {
	for _, p := range []*httpPool{w.nextPool, w.pool} {
		if p != nil && p.hasSpare {
			return p, nil
		}
	}
	leave := 0
	if t == traffic.Ordinary {
		leave = budgetSize / 2 // for locks
	}
	if paid := w.spend(t, leave); paid != nil {
		if w.nextPool == nil || w.nextPool.multiplexed { // over HTTP/2, it would use the same connection again
			w.dropNextPool()
			w.nextPool = newHTTPPool()
		}
		w.nextPool.sharedUntil = time.Now().Add(links.MinSilence)
		return w.nextPool, paid
	}
	if t == traffic.Urgent && w.isOverdue() && !w.pool.multiplexed { // it would need a new connection
		return nil, nil
	}
	return w.pool, nil
}

// noteResponse notes that the response to r has begun. The first pool in which a node responds is kept.
func (w *Way) noteResponse(r *httpRequest, response *http.Response) {
	p := r.pool
	p.responses++
	p.answeredAt, p.lostCall = time.Now(), false
	if !IsFromNode(response) {
		p.hasSpare = !response.Close
		return
	}
	if r.traffic == traffic.Urgent {
		w.losses.noteResponse(r.began, false)
	}
	if p.answeredAt.Sub(r.began) < slowAfter {
		r.paid.refund()
		if r.traffic == traffic.Urgent {
			w.urgent.refundBefore(r.began)
		}
	}
	if p == w.nextPool {
		w.pool, w.nextPool = p, w.pool
	}
	if p == w.pool {
		w.dropNextPool()
	}
}

// noteNoResponse notes that the caller of r has got no response.
func (w *Way) noteNoResponse(r *httpRequest, timedOut bool) {
	if r.phase == requestDialing { // it has reached no server
		r.paid.refund()
		if r.pool == w.nextPool { // the old connections may be all that the client can get
			w.pool.lostCall = false
		}
	}
	unheard := r.pool.responses == r.responses && time.Since(r.began) >= links.MinSilence
	if timedOut && unheard && r.phase == requestSent {
		r.pool.lostCall = true
	}
}

// dropNextPool retires w.nextPool, if there is one. Calls that are under way there keep their time, because a
// disk or a line may only be slow.
func (w *Way) dropNextPool() {
	if p := w.nextPool; p != nil {
		w.nextPool, p.retired = nil, true
		p.endLingering()
		go p.closeIdle()
		time.AfterFunc(w.all.TryTimeout+slowAfter, p.closeIdle) // for HTTP/2, once those calls have ended
		w.notify()
	}
}

// IsFromNode reports whether a node has sent r, and not a proxy or another server. r may be nil.
func IsFromNode(r *http.Response) bool { return r != nil && r.Header.Get(wire.HeaderNode) != "" }
