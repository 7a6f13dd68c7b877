package client

import (
	"slices"
	"time"
)

// This file has the rule for following after a node has gone down. All its consumers then connect to the next one at
// the same moment, so a slow handshake there means a crowd rather than a second fault. Dialing a third node would
// double that work. So the calls of following wait for this one link.

// crowdPatience is how long they wait for it to open. A node that runs has begun or dropped the handshake by then.
// If it is frozen, a report still gets past it before it expires.
const crowdPatience = 8 * time.Second

// keepFollowing sends all calls of following to t for some time.
func (e *endpoints) keepFollowing(t target, d time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if slices.Contains(e.listed, t) {
		e.kept, e.keptUntil = t, time.Now().Add(d)
	}
}

// settleAt ends keepFollowing after rest, unless that is over. If t works, following stays there, although the tries
// that have timed out meanwhile have moved on.
func (e *endpoints) settleAt(t target, works bool, rest time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isKeptLocked(t) {
		return
	}
	e.keptUntil = time.Now().Add(rest)
	if works && slices.Contains(e.listed, t) {
		e.current = t
	}
}

func (e *endpoints) isKept(t target) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.isKeptLocked(t)
}

func (e *endpoints) isKeptLocked(t target) bool { return t == e.kept && time.Now().Before(e.keptUntil) }

// keeps reports whether a call must go to e.kept. It needs e.mu.
func (e *endpoints) keeps(r routing) bool { return r.traffic.follows() && e.isKeptLocked(e.kept) }

// The callers of the methods below hold all.mu.

// joinCrowd applies the rule to the attempt that has just begun.
func (w *way) joinCrowd(t traffic) {
	c := w.all.client
	if t.follows() && !w.overHTTP && c.endpoints.ownStore() != "" && c.backoff.isAnotherDown(w.target) {
		w.link.inCrowd = true
		c.endpoints.keepFollowing(w.target, crowdPatience)
	}
}

// leaveCrowd ends the wait. If the link was slow to open, the calls that have waited get the time of a whole try on it.
func (w *way) leaveCrowd(u *upgrade) {
	if !u.inCrowd {
		return
	}
	var rest time.Duration
	if u.conn != nil && time.Since(u.began) >= slowAfter {
		rest = w.all.client.cfg.tryTimeout()
	}
	w.all.client.endpoints.settleAt(w.target, u.conn != nil, rest)
}
