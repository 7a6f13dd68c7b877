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

var renewalAdvice = map[string]string{
	"secret":      "Make a new one with `fencekv access secret NAME FILE`. Revoke the old one when `fencekv access ls` shows no more use of it.",
	"certificate": "Run `fencekv tls renew DIR`, or ask your own CA, and copy the files to the client.",
}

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
		c.add(failIf(left < lastDays && idle < inUse), renewalAdvice[e.Kind], "A %s of %s %s. %s", e.Kind, e.Principal, when, used)
		if e.Kind == "secret" {
			f.needs(changeAccess, wholeStore)
		}
	}
	if more := s.ExpiringCount - len(s.Expiring); more > 0 {
		c.add(Warn, "", "%d more expire soon.", more)
	}
	return "No secret or client certificate expires within 14 days."
}
