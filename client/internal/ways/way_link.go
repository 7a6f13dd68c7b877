package ways

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

// This file has the rules by which a way opens, keeps and retires links.

// Connect returns the link for a call, or links.ErrUseHTTP. Calls that need a new one at the same time share it.
func (w *Way) Connect(ctx context.Context, token string, t traffic.Kind, deadline time.Time) (*links.Conn, error) {
	identity := w.identity(token)
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	if !w.link.serves(identity) {
		if err := ctx.Err(); err != nil {
			return nil, &fault.Error{Err: fault.BlamePause(ctx, err)}
		}
		if !w.openLink(identity, t) {
			return nil, &fault.Error{Err: fault.ErrSlow}
		}
		return w.awaitLink(ctx, w.link, t, deadline)
	}
	if t != traffic.Ordinary && w.link.conn.HasLostCall() {
		old := w.link
		w.replaceLink(ctx, t, deadline)
		if !w.link.serves(identity) {
			return old.conn, nil
		}
	}
	return w.link.conn, nil
}

// CurrentLink returns the link. It is nil if Connect would have to open one, or if it leads to another store.
func (w *Way) CurrentLink(token string) *links.Conn {
	if w.all.LinkTransport == nil {
		return nil
	}
	identity, store := w.identity(token), w.all.Nodes.Store()
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	if w.link.serves(identity) && !nodes.DifferentStores(store, w.link.conn.Store) {
		return w.link.conn
	}
	return nil
}

// prepareLink begins to open a link that no call needs yet, unless calls wait for another one.
func (w *Way) prepareLink(token string) {
	identity := w.identity(token)
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	if !w.all.isOpeningLink() {
		w.openLink(identity, traffic.Urgent)
	}
}

// usesHTTP reports whether calls go over plain HTTP, even if a link could carry them.
func (w *Way) usesHTTP() bool {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	return w.overHTTP || w.all.LinkTransport == nil
}

// ReplaceIfSilent opens another link if the current one is silent, and waits for it.
func (w *Way) ReplaceIfSilent(ctx context.Context, t traffic.Kind) {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	w.replaceLink(ctx, t, time.Now().Add(w.all.OpenTimeout()))
}

// DropLink retires a link that is of no use at the moment, so that the next call opens another. If it was slow to
// open, its node is short of time for handshakes. It then stays unless the budget has a connection.
func (w *Way) DropLink(conn *links.Conn) {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	if !w.link.isOpen() || w.link.conn != conn {
		return
	}
	quick := conn.Opened.Sub(w.link.began) < slowAfter
	if quick || w.spend(traffic.Ordinary, 0) != nil {
		conn.Retire()
	}
}

func (w *Way) identity(token string) linkIdentity {
	return linkIdentity{token, w.all.dialer.transport(CurrentTransport(w.all.LinkTransport), w.Target)}
}

// linkIdentity is the credential and the certificates of a link. If either changes, calls need a new one.
type linkIdentity struct {
	token     string
	transport *http.Transport
}

// The callers of the methods below hold all.mu.

func (w *Way) linkState() wayState {
	switch u := w.link; {
	case u == nil:
		return wayClosed
	case u.phase != upgradeEnded:
		return wayOpening
	case u.conn == nil:
		return wayClosed
	case u.conn.IsRetired():
		return wayRetired
	case !u.conn.IsSilent():
		return wayWorking
	case w.nextLink != nil:
		return wayReplacing
	}
	return waySilent
}

// openLink begins an attempt, unless w.link still stands. It returns false if that needs the budget, and this is
// used up.
func (w *Way) openLink(identity linkIdentity, t traffic.Kind) bool {
	state, old := w.linkState(), w.link
	if old != nil && old.identity != identity {
		state = wayRetired
	}
	switch state {
	case wayWorking, waySilent, wayReplacing:
		return true
	case wayOpening:
		w.restartIfSlow(t)
		return true
	case wayClosed:
		if old != nil && !time.Now().After(old.retryAt) {
			return true
		}
	}
	var paid *payment
	if !w.overHTTP && w.isAdditional(t) {
		if paid = w.spend(t, 0); paid == nil {
			return false
		}
	}
	old.retire()
	w.link = w.startUpgrade(identity, w.all.OpenTimeout(), paid, func(u *upgrade) {
		if time.Since(u.began) < slowAfter {
			paid.refund()
		}
		w.leaveCrowd(u)
	})
	w.link.inCrowd = t.Follows() && !w.overHTTP && w.all.Nodes.JoinCrowd(w.Target)
	return true
}

// leaveCrowd ends the wait for u. If the link was slow to open, the calls that have waited get the time of a whole
// try on it.
func (w *Way) leaveCrowd(u *upgrade) {
	if !u.inCrowd {
		return
	}
	var rest time.Duration
	if u.conn != nil && time.Since(u.began) >= slowAfter {
		rest = w.all.TryTimeout
	}
	w.all.Nodes.LeaveCrowd(w.Target, u.conn != nil, rest)
}

// isAdditional reports whether a new link is more than that traffic gets for free. Urgent calls open one at a
// time, and following needs only one at all.
func (w *Way) isAdditional(t traffic.Kind) bool {
	if t.Follows() {
		for other, pair := range w.all.to {
			if other != w.Target && pair.Shared.link.isOpen() && pair.Shared.link.isInUse() {
				return true
			}
		}
	}
	return t != traffic.Ordinary && w.all.isOpeningLink()
}

// isOpeningLink reports whether calls wait for a link to any target.
func (all *Set) isOpeningLink() bool {
	for w := range all.each {
		awaited := !w.overHTTP && w.linkState() == wayOpening && !w.link.isStandby
		if awaited || w.nextLink != nil {
			return true
		}
	}
	return false
}

// restartIfSlow replaces an attempt for which calls have waited so long that another one may do better.
func (w *Way) restartIfSlow(t traffic.Kind) {
	old := w.link
	if w.overHTTP || time.Since(old.began) <= old.timeout || t.Follows() && w.all.Nodes.IsKept(w.Target) {
		return
	}
	paid := w.spendOnReplacement(t)
	if paid == nil {
		return
	}
	old.retire()
	// With the same time, a node that is only slow would never finish.
	timeout := min(2*old.timeout, w.all.OpenTimeout()+traffic.MaxLinger)
	w.link = w.startUpgrade(old.identity, timeout, paid, func(u *upgrade) { w.refundIfServed(u, paid) })
}

// awaitLink returns the result of u. If that is late, one call pays for all to use plain HTTP.
func (w *Way) awaitLink(ctx context.Context, u *upgrade, t traffic.Kind, deadline time.Time) (*links.Conn, error) {
	for u.phase != upgradeEnded {
		if u.phase == upgradeLate && !w.overHTTP && w.spend(t, 0) != nil {
			w.overHTTP = true
			w.notify()
		}
		if w.overHTTP {
			return nil, links.ErrUseHTTP
		}
		if err := w.wait(ctx, deadline); err != nil {
			return nil, &fault.Error{Err: u.route.Explain(err)}
		}
	}
	return u.conn, u.err
}

// replaceLink opens another link if the current one is silent, and waits for it. The connection may be lost, or a
// load balancer may have led it to a frozen node. The old link stays in use until the new one works, because the
// line may only be slow.
func (w *Way) replaceLink(ctx context.Context, t traffic.Kind, deadline time.Time) {
	if state := w.linkState(); state != waySilent && state != wayReplacing {
		return
	}
	old := w.link
	if time.Since(old.replacingSince) >= links.MinSilence { // otherwise the callers share an attempt
		if paid := w.spendOnReplacement(t); paid != nil {
			old.replacingSince = time.Now()
			w.startReplacement(old, paid)
		}
	}
	for next := w.nextLink; next != nil && next.phase != upgradeEnded && w.link == old; {
		if w.wait(ctx, deadline) != nil {
			return
		}
	}
}

func (w *Way) startReplacement(old *upgrade, paid *payment) {
	next := w.startUpgrade(old.identity, w.all.OpenTimeout(), paid, func(u *upgrade) {
		if u.conn != nil && w.link == old {
			old.retire()
			w.link = u
		}
		w.refundIfServed(u, paid)
	})
	w.nextLink = next
	go next.cancelUnless(old.conn.IsSilent)
}

// spendOnReplacement leaves the budget's last connection for other targets, if there are any.
func (w *Way) spendOnReplacement(t traffic.Kind) *payment {
	return w.spend(t, min(len(w.all.Nodes.All())-1, 1))
}

// refundIfServed refunds a replacement on which a node responds to a call quickly. The Upgrade is too little
// proof, because a node that can serve no call may still accept links.
func (w *Way) refundIfServed(u *upgrade, paid *payment) {
	left := slowAfter - time.Since(u.began)
	if u.conn == nil || left <= 0 {
		return
	}
	time.AfterFunc(left, func() {
		w.all.mu.Lock()
		defer w.all.mu.Unlock()
		if u.conn.HasResponded() {
			paid.refund()
		}
	})
}

// startUpgrade begins an attempt that depends on no caller's context.
func (w *Way) startUpgrade(identity linkIdentity, timeout time.Duration, paid *payment, onEnd func(*upgrade)) *upgrade {
	u := w.newUpgrade(identity, timeout)
	go u.finish(paid, onEnd)
	return u
}

func (w *Way) newUpgrade(identity linkIdentity, timeout time.Duration) *upgrade {
	u := &upgrade{way: w, identity: identity, began: time.Now(), timeout: timeout}
	u.ctx, u.cancel = context.WithTimeout(context.Background(), timeout+traffic.MaxLinger)
	return u
}

// finish makes the attempt, and must be called without all.mu. At its end, onEnd runs under all.mu. The new link is
// retired unless the attempt is the way's link after that.
func (u *upgrade) finish(paid *payment, onEnd func(*upgrade)) {
	defer u.cancel()
	w, result := u.way, u.run()
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	dropped := result.conn == nil && u.ctx.Err() == nil && time.Since(u.began) >= slowAfter
	if u.phase == upgradeDialing { // it has reached no server
		paid.refund()
	} else if dropped && !w.overHTTP {
		w.all.Nodes.Backoff.NoteOverload(w.Target)
	}
	u.phase, u.upgradeResult = upgradeEnded, result
	onEnd(u)
	if w.nextLink == u {
		w.nextLink = nil
	}
	if w.link == u {
		w.overHTTP = errors.Is(u.err, links.ErrUseHTTP)
	} else {
		u.retire()
	}
	w.notify()
}
