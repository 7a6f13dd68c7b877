package fsm

import (
	"slices"
	"strings"
)

// All services of a tree may write in its folder of reports, and rollouts believe what a report says. So from
// Level8 on, a report belongs to the principal of its Lifetime:
//
//  1. Only those who may use its token may write, delete or lock its key. A lock would keep the owner from
//     changing the report, and the report from expiring.
//  2. The key is free when the lifetime ends, or when its principal is disabled or removed. So a service that
//     moves to another principal can use the same keys.

// checkReportOwner refuses a principal that would change or lock the report of another one. name is a key or a
// resource.
func (d *draft) checkReportOwner(principal, name string) *Decision {
	l := d.s.ownedReport(name)
	if l == nil || l.Principal == principal || slices.Contains(l.Delegates, principal) {
		return nil
	}
	if d.s.isAdministrator(principal, name) {
		return nil
	}
	return d.refuseNotAdmin(name)
}

// ownedReport returns the lifetime of key if that is a report with an owner, or nil.
func (s *State) ownedReport(key string) *Lifetime {
	if s.level < Level8 || !s.accessOn {
		return nil
	}
	// This is wider than IsReport, because readers also accept an ID with slashes.
	if !strings.HasPrefix(key, rolloutsPrefix) || !strings.Contains(key, consumersFolder) {
		return nil
	}
	if l := s.Lifetime(key); l != nil && s.keepsTokens(l.Principal) {
		return l
	}
	return nil
}

// isAdministrator reports whether a principal or a person has RightAdmin on key.
func (t *accessTable) isAdministrator(principal, key string) bool {
	if person := t.rightsOf(principal); person != nil {
		return person.roleFor(Need{RightAdmin, key}) != ""
	}
	p := t.Principal(principal)
	return p != nil && p.GrantFor(RightAdmin, key) != nil
}
