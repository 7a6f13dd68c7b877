package ways

import (
	"math/rand/v2"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
)

// This file keeps a link open to the node that following would move to. When a node dies, its whole fleet then moves
// without a handshake. Nodes close such a link if another client needs its place.

// A standby link opens after a random number of renewals, between half of a pause and twice that. So a fleet that starts
// or recovers together spreads the handshakes. The pause doubles with each attempt, because a node or a proxy may keep
// closing the link.
const (
	minStandbyPause = 6   // renewals, or half a minute
	maxStandbyPause = 384 // about half an hour

	// After a link has lasted for provenAfter, the pause is short again.
	provenAfter = 5 * time.Minute
)

// standby is the plan for a Set's standby link.
type standby struct {
	target nodes.Target
	pause  int
	left   int // renewals until the next attempt; 0 while none is planned
}

// KeepStandby is for a client whose report has just been renewed at followed, so there is no outage. Without these
// calls, the standby link closes like any idle one.
func (all *Set) KeepStandby(followed nodes.Target, token string) {
	next := all.Nodes.After(followed)
	if next == followed || all.At(followed).Shared.CurrentLink(token) == nil {
		return
	}
	w := all.At(next).Shared
	conn, identity := w.CurrentLink(token), w.identity(token)
	all.mu.Lock()
	defer all.mu.Unlock()
	if conn != nil {
		conn.KeepOpen()
		if time.Since(conn.Opened) >= provenAfter {
			all.standby = standby{}
		}
		return
	}
	if all.standby.isDue(next) && w.linkState() != wayOpening {
		w.openStandby(identity)
	}
}

// isDue counts a renewal during which target has no link, and reports whether it is time for an attempt.
func (s *standby) isDue(target nodes.Target) bool {
	if s.target != target {
		*s = standby{target: target, pause: minStandbyPause}
	}
	if s.left == 0 {
		s.left, s.pause = s.pause/2+rand.N(s.pause*3/2), min(2*s.pause, maxStandbyPause)
		return false
	}
	s.left--
	return s.left == 0
}

// openStandby needs all.mu. A failure leaves no trace, because it says little about the time when the link is needed.
func (w *Way) openStandby(identity linkIdentity) {
	w.link.retire()
	w.link = w.newUpgrade(identity, w.all.OpenTimeout())
	w.link.isStandby = true
	go w.link.finish(nil, func(u *upgrade) {
		if u.conn == nil && w.link == u {
			w.link = nil
		}
	})
}
