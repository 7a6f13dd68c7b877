package httpapi

import (
	"crypto/x509"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/expiry"
)

// maxExpiring limits the credentials that a status lists.
const maxExpiring = 20

// noteUse notes that the credential of c is in use.
func (a *access) noteUse(c *call, rules *fsm.Access) {
	var certificate *x509.Certificate
	if c.who.Issued != 0 && forwardedBy(c.Request) == "" { // otherwise it is that of a node
		certificate = certificateOf(c.TLS)
	}
	a.uses.Note(rules, c.who, certificate)
}

func addExpiring(status *wire.Status, state *fsm.State) {
	due := expiry.Due(fsm.AccessOf(state), time.Now())
	if state.AccessControl() { // an empty list tells the doctor that this build has looked
		status.Expiring, status.ExpiringCount = append([]wire.Expiry{}, due[:min(len(due), maxExpiring)]...), len(due)
	}
}
