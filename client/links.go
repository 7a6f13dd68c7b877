package client

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

var (
	errUseHTTP = errors.New("the call can't use a link")
	errRetired = errors.New("the connection accepts no more calls")
)

// links keeps one link to each node that the client calls.
type links struct {
	client *Client

	mu sync.Mutex // guards to
	to map[target]*upgrade
}

// send sends op over the link to endpoint, and waits for the beginning of the answer. It returns
// errUseHTTP if it has sent nothing, and op must be an HTTP request instead.
func (l *links) send(ctx context.Context, op *Call, endpoint target, token string, sent, deadline time.Time) (*linkCall, error) {
	if l.client.cfg.PlainHTTP || !op.fitsLink() {
		return nil, errUseHTTP
	}
	for again := true; ; again = false {
		conn, err := l.connect(ctx, op, endpoint, token, l.client.contactDeadline(ctx, op, sent, deadline))
		if err == nil && op.Endpoint == "" {
			if err = l.client.endpoints.checkStore(endpoint, conn.store); err != nil {
				conn.retire()
			}
		}
		if err != nil {
			return nil, err
		}
		if op.Path == wire.RouteConfig && conn.lacksConfig.Load() {
			return nil, errUseHTTP
		}
		call := conn.spare.Get().(*linkCall)
		*call = linkCall{conn: conn, done: call.done, deadline: deadline, traffic: op.traffic, answer: Answer{Sent: sent, endpoint: endpoint}}
		if op.traffic.follows() && op.Wait == 0 {
			call.lastDeadline = earlier(sent.Add(DefaultTimeout), op.deadline)
		}
		if err = call.sendCompact(ctx, op); errors.Is(err, errNotCompact) {
			var request *http.Request
			if request, err = l.client.request(ctx, op, endpoint.url, ""); err == nil {
				err = call.sendRequest(request, op)
			}
		}
		if !again || !errors.Is(err, errRetired) {
			return call, err
		}
	}
}

// fitsLink reports whether a link can carry op.
func (op *Call) fitsLink() bool {
	return op.compact != nil || link.Carries(op.Path) && op.Method != http.MethodHead && op.Header.Get("Authorization") == ""
}

// connect returns the link to endpoint. Calls that need a new one at the same time share it.
func (l *links) connect(ctx context.Context, op *Call, endpoint target, token string, deadline time.Time) (*linkConn, error) {
	u := l.open(endpoint, token, op.traffic)
	if u == nil {
		return nil, &tryError{err: errSlow}
	}
	if op.traffic != ordinary && u.isDone() && u.conn != nil && u.conn.lostCall.Load() {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if replacement := l.replaceIfSilent(ctx, endpoint, op.traffic); replacement != nil {
			u = replacement
		}
	}
	return u.await(ctx, deadline, l.client.budgetOf(op.traffic))
}

// open begins to open a link to endpoint, unless there is one or a recent attempt. The result is nil if that would
// need the budget, and this is used up.
func (l *links) open(endpoint target, token string, t traffic) *upgrade {
	transport, budget := l.client.dialer.transport(currentTransport(l.client.cfg.Transport), endpoint), l.client.budgetOf(t)
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.to[endpoint]
	var price payment
	switch {
	case old.isReusable(token, transport):
		if !old.isSlow() || !l.spendOnReplacement(budget) {
			return old
		}
		price = payment{budget: budget}
	case (old == nil || !old.usesHTTP()) && l.isAdditional(endpoint, t):
		if !budget.spend() {
			return nil
		}
		price = payment{budget: budget, unlessQuick: true}
	}
	u := startUpgrade(l.client, endpoint, token, transport, old, price)
	if old != nil {
		go old.retire()
	}
	l.to[endpoint] = u
	return u
}

// isAdditional reports whether a new link to endpoint is more than that traffic gets for free. Urgent calls open one
// at a time, and following needs only one at all. It needs l.mu.
func (l *links) isAdditional(endpoint target, t traffic) bool {
	if t.follows() {
		for other, u := range l.to {
			if other != endpoint && u.isDone() && u.conn != nil && !u.isOver() {
				return true
			}
		}
	}
	return t != ordinary && l.client.budget.isOpening()
}

// spendOnReplacement takes a connection from a budget. The last one is for other targets, if there are any.
func (l *links) spendOnReplacement(budget *connectionBudget) bool {
	return budget.spendAbove(min(len(l.client.endpoints.all())-1, 1))
}

// isRefused reports whether calls to endpoint use plain HTTP, because the last Upgrade has failed or is late.
func (l *links) isRefused(endpoint target) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.to[endpoint]
	return u != nil && u.usesHTTP()
}

// current returns the link to endpoint. It is nil if connect would have to open one, or if it leads to another store.
func (l *links) current(endpoint target, token string) *linkConn {
	if l.client.cfg.PlainHTTP {
		return nil
	}
	transport := l.client.dialer.transport(currentTransport(l.client.cfg.Transport), endpoint)
	store := l.client.endpoints.ownStore()
	l.mu.Lock()
	defer l.mu.Unlock()
	if u := l.to[endpoint]; u.isReusable(token, transport) && u.isDone() && u.conn != nil && !differentStores(store, u.conn.store) {
		return u.conn
	}
	return nil
}

// replaceIfSilent opens another link to endpoint if the current one is silent. The connection may be lost, or a
// load balancer may have led it to a frozen node. The old link stays in use until the new one works,
// because the line may only be slow. The result is the link to use, or nil.
func (l *links) replaceIfSilent(ctx context.Context, endpoint target, t traffic) *upgrade {
	budget := l.client.budgetOf(t)
	l.mu.Lock()
	old := l.to[endpoint]
	if old == nil || !old.isDone() || old.conn == nil || !old.conn.isSilent() {
		l.mu.Unlock()
		return old
	}
	if time.Since(old.replacingSince) >= minSilence && l.spendOnReplacement(budget) { // otherwise the callers share an attempt
		old.replacingSince, old.replaced = time.Now(), make(chan struct{})
		go l.replace(endpoint, old, payment{budget: budget}, old.replaced)
	}
	replaced := old.replaced
	l.mu.Unlock()
	if replaced != nil {
		select {
		case <-replaced:
		case <-ctx.Done():
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.to[endpoint]
}

func (l *links) replace(endpoint target, old *upgrade, price payment, done chan<- struct{}) {
	defer close(done)
	u := startUpgrade(l.client, endpoint, old.token, old.transport, nil, price)
	for !u.isDone() && old.conn.isSilent() && time.Now().Before(u.slowAt) {
		select {
		case <-u.done:
		case <-time.After(minSilence / 2):
		}
	}
	u.cancel() // unless it is done, it is no better than the old link
	<-u.done
	l.mu.Lock()
	defer l.mu.Unlock()
	if u.conn != nil && l.to[endpoint] == old {
		l.to[endpoint], u = u, old
	}
	go u.retire()
}

// close closes each link as soon as it has no calls.
func (l *links) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, u := range l.to {
		go u.retire()
	}
	clear(l.to)
}

// await waits for ready. It uses a timer, so it is only for the rare call that can't be sent at once.
func await(ctx context.Context, ready <-chan struct{}, deadline time.Time) error {
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return blamePause(ctx, ctx.Err())
	case <-time.After(time.Until(deadline)):
		return timeoutAt(deadline)
	}
}
