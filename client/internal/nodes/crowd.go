package nodes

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

// JoinCrowd is for a link to t that following has begun to open. If another target is down, it sends all calls of
// following to t for some time, and returns true. Call LeaveCrowd when that attempt ends.
func (c *Chooser) JoinCrowd(t Target) bool {
	if c.Store() == "" || !c.Backoff.isAnotherDown(t) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(c.listed, t) {
		c.kept, c.keptUntil = t, time.Now().Add(crowdPatience)
	}
	return true
}

// LeaveCrowd ends the wait for t after rest, unless that is over. If t works, following stays there, although the
// tries that have timed out meanwhile have moved on.
func (c *Chooser) LeaveCrowd(t Target, works bool, rest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isKeptLocked(t) {
		return
	}
	c.keptUntil = time.Now().Add(rest)
	if works && slices.Contains(c.listed, t) {
		c.current = t
	}
}

// IsKept reports whether following waits for t, see JoinCrowd.
func (c *Chooser) IsKept(t Target) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isKeptLocked(t)
}

func (c *Chooser) isKeptLocked(t Target) bool { return t == c.kept && time.Now().Before(c.keptUntil) }

// keeps reports whether a call must go to c.kept. It needs c.mu.
func (c *Chooser) keeps(r Routing) bool { return r.Traffic.Follows() && c.isKeptLocked(c.kept) }
