package wire

import "time"

// Expiry says when a secret or a client certificate expires, and when it was last used.
type Expiry struct {
	Principal string    `json:"principal"`
	Kind      string    `json:"kind"`              // secret or certificate
	ID        string    `json:"id,omitempty"`      // of the secret, or the certificate's serial number; not in a Status
	Expires   time.Time `json:"expires,omitzero"`  // absent for never
	LastUsed  time.Time `json:"lastUsed,omitzero"` // up to ten minutes too early; absent if no use is on record
	State     string    `json:"state"`
}

// The states of an Expiry.
const (
	ExpiryOK       = "ok"
	ExpiryExpiring = "expiring" // within 14 days
	ExpiryExpired  = "expired"
	ExpiryReplaced = "replaced" // a certificate that went out of use when a later one came into use
)

// NeedsRenewal reports whether somebody should act.
func (e *Expiry) NeedsRenewal() bool { return e.State == ExpiryExpiring || e.State == ExpiryExpired }
