package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// ExpireCredentials removes the credentials that have expired by a time. The leader proposes it some
// minutes later than that, so that a clock that is set back cannot revive them.
type ExpireCredentials struct{ ByMs int64 }

// Kind returns KindExpire.
func (*ExpireCredentials) Kind() Kind { return KindExpire }

func (*ExpireCredentials) traits() traits { return byCluster(Level1) }

func (*ExpireCredentials) needs(_ *Request, to []Need) []Need { return to }

func (*ExpireCredentials) validate() error { return nil }

func (op *ExpireCredentials) encode(e *codec.Encoder) { e.Int(op.ByMs) }

func (op *ExpireCredentials) decode(d *codec.Decoder) { *op = ExpireCredentials{ByMs: d.Int()} }

func (*ExpireCredentials) fingerprint(e *codec.Encoder) { e.String("") }

func (op *ExpireCredentials) apply(b *Batch) Decision {
	b.s.removeLogins(b.s.findLogins(func(l *Login) bool { return l.HasExpired(op.ByMs) })...)
	next := b.s.accessTable.copy()
	expired := next.removeCredentials(func(c *Credential) bool { return c.HasExpired(op.ByMs) })
	if len(expired) == 0 || b.checkNumbersLeft() != nil {
		return b.applied(Recorded)
	}
	next.accessRevision = b.nextRevision()
	b.s.accessTable = next
	d := Decision{Code: AccessChanged, Resource: AccessScope, Revision: next.accessRevision}
	b.addAdministrationEvent(d, expired)
	return b.applied(Recorded)
}
