// Package expiry records when secrets and client certificates are used, and says which of them need a
// renewal. The CLI, the doctor, the console and the metrics all show the result of List.
package expiry

import (
	"cmp"
	"slices"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// warnBefore leaves time for a holiday, but doesn't warn for a large part of a secret's 90 days.
const warnBefore = 14 * 24 * time.Hour

// Machines get a new certificate one after another. So uses of the old one during the changeover don't
// count, once it has been idle for a while.
const (
	changeover = 24 * time.Hour
	idleAfter  = 6 * Interval
)

// List returns all secrets of principals, and the certificates that were used. The first to expire come
// first. Logins and join secrets are meant to be short-lived, and are not among them.
func List(rules *fsm.Access, now time.Time) []wire.Expiry {
	var all []wire.Expiry
	add := func(e wire.Expiry, replaced bool) {
		switch p := rules.Principal(e.Principal); {
		case replaced:
			e.State = wire.ExpiryReplaced
		case e.Expires.IsZero() || e.Expires.Sub(now) > warnBefore || p == nil || p.Disabled:
			e.State = wire.ExpiryOK
		case e.Expires.After(now):
			e.State = wire.ExpiryExpiring
		default:
			e.State = wire.ExpiryExpired
		}
		all = append(all, e)
	}
	// A secret is never taken for replaced: a monthly job may still have it. Its owner revokes it.
	for c := range rules.Credentials() {
		if c.Join != "" {
			continue
		}
		e := wire.Expiry{Principal: c.Principal, Kind: "secret", ID: c.ID, Expires: TimeOf(c.Expires)}
		if u := rules.Use(c.ID); u != nil {
			e.LastUsed = TimeOf(u.Last)
		}
		add(e, false)
	}
	for _, uses := range certificatesByPrincipal(rules, now) {
		// A single certificate can't be revoked. So it counts as replaced until it is used again.
		slices.SortFunc(uses, func(a, b *fsm.Use) int { return cmp.Compare(b.Expires, a.Expires) })
		var newestStart int64 // of those that expire later
		for i, later := 0, 0; i < len(uses); i++ {
			u := uses[i]
			for ; uses[later].Expires > u.Expires; later++ {
				newestStart = max(newestStart, uses[later].First)
			}
			add(wire.Expiry{Principal: u.Principal, Kind: "certificate", ID: u.ID, Expires: TimeOf(u.Expires), LastUsed: TimeOf(u.Last)}, isReplaced(u, newestStart, now))
		}
	}
	slices.SortFunc(all, func(a, b wire.Expiry) int {
		return cmp.Or(end(&a).Compare(end(&b)), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// isReplaced reports whether the certificate of u went out of use when a later one came into use at startMs.
func isReplaced(u *fsm.Use, startMs int64, now time.Time) bool {
	if now.Sub(TimeOf(u.Last)) >= idleAfter {
		startMs += changeover.Milliseconds()
	}
	return u.Last <= startMs
}

func certificatesByPrincipal(rules *fsm.Access, now time.Time) map[string][]*fsm.Use {
	found := map[string][]*fsm.Use{}
	for u := range rules.Uses() {
		if u.IsCertificate() && rules.IsCurrent(u, now.UnixMilli()) {
			found[u.Principal] = append(found[u.Principal], u)
		}
	}
	return found
}

// Due returns those of List that need a renewal, without their IDs. None does while access control is off.
func Due(rules *fsm.Access, now time.Time) []wire.Expiry {
	if !rules.AccessControl() {
		return nil
	}
	due := slices.DeleteFunc(List(rules, now), func(e wire.Expiry) bool { return !e.NeedsRenewal() })
	for i := range due {
		due[i].ID = ""
	}
	return due
}

var never = time.UnixMilli(1 << 62)

func end(e *wire.Expiry) time.Time { return cmp.Or(e.Expires, never) }

// TimeOf returns Unix milliseconds as a time, and the zero time for 0.
func TimeOf(unixMs int64) time.Time {
	if unixMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMs).UTC()
}
