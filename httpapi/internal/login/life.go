package login

import (
	"fmt"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// life says when the credential of a login may end. A new one ends at latestMs.
type life struct {
	earliestMs, latestMs int64
	ttlMs                int64 // see fsm.LogIn
}

// lifeOf refuses a ttl above the limit. A shorter credential would fail its program halfway.
func lifeOf(who *identity, nowMs int64, ttl time.Duration) (life, error) {
	usualMs := min(who.expires.UnixMilli()-nowMs, fsm.MaxLoginMs)
	if ttl == 0 {
		return life{earliestMs: nowMs + usualMs - usualMs/4, latestMs: nowMs + usualMs}, nil
	}
	// With 2 % to share, a node has 50 credentials of one TTL at once. So even five nodes stay below
	// fsm.MaxSubjectLogins, and a burst of jobs pushes out none that runs.
	ms := max(ttl.Milliseconds(), 1)
	l := life{earliestMs: nowMs + ms - ms/50, latestMs: nowMs + ms}
	if ms > usualMs {
		l.ttlMs = ms
	}
	if l.ttlMs > who.issuer.MaxTTLMs {
		most := time.Duration(max(usualMs, who.issuer.MaxTTLMs)) * time.Millisecond
		return life{}, Refusal(fmt.Sprintf("this login may last %s, not %s. Ask an administrator to raise --max-ttl of the issuer %s", most.Truncate(time.Second), ttl, who.issuer.Name))
	}
	return l, nil
}
