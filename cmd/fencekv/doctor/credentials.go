package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// A credential fails the check if it has so little time left, and was used so lately.
const (
	lastDays = 3 * day
	inUse    = 7 * day
)

func checkCredentials(c *Check, f *facts) string {
	if len(f.seen) == 0 {
		return ""
	}
	s := slices.MaxFunc(f.seen, func(a, b node) int { return cmp.Compare(a.Status.AppliedIndex, b.Status.AppliedIndex) }).Status
	for _, e := range s.Expiring {
		left, idle := e.Expires.Sub(f.now), max(0, f.now.Sub(e.LastUsed))
		when, used := "expires in "+span(left), "No use is on record."
		if e.State == wire.ExpiryExpired || left <= 0 {
			when = "has expired"
		}
		if !e.LastUsed.IsZero() {
			used = fmt.Sprintf("It was used %s ago.", span(idle))
		}
		c.add(failIf(left < lastDays && idle < inUse), renewalAdvice(f, e), "A %s of %s %s. %s", e.Kind, e.Principal, when, used)
		if e.Kind == "secret" {
			f.needs(changeAccess, wholeStore)
		}
	}
	if more := s.ExpiringCount - len(s.Expiring); more > 0 {
		c.add(Warn, "", "%d more expire soon.", more)
	}
	return "No secret or client certificate expires within 14 days."
}

func renewalAdvice(f *facts, e wire.Expiry) string {
	if e.Kind != "secret" {
		return "Run `fencekv tls renew DIR`, or ask your own CA, and copy the files to the client."
	}
	return fmt.Sprintf("Make a new one with %s. Revoke the old one when %s shows no more use of it.",
		f.Advise("fencekv access secret %s %s-new.secret", e.Principal, e.Principal), f.Advise("fencekv access ls"))
}
