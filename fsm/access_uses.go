package fsm

import (
	"iter"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Use says when a secret or a client certificate was used. It is the only thing that the store knows
// about a certificate. No rule depends on it, so it takes no revision. A Use in a State never changes.
type Use struct {
	Principal string
	ID        string // of a secret, or the serial number of a certificate

	// In Unix milliseconds.
	Issued, Expires int64 // of a certificate; 0 for a secret
	First, Last     int64 // by the leader's wall clock
}

// IsCertificate reports whether u is about a certificate.
func (u *Use) IsCertificate() bool { return u.Issued != 0 }

// Key identifies what was used.
func (u *Use) Key() string {
	if u.IsCertificate() {
		return u.Principal + "\x00" + u.ID
	}
	return u.ID
}

// Use returns a use by its key, or nil.
func (t *accessTable) Use(key string) *Use {
	u, _ := t.uses.Get(key)
	return u
}

// Uses yields the uses in order of key. Some may be of credentials that are void, see IsCurrent.
func (t *accessTable) Uses() iter.Seq[*Use] { return withPrefix(t.uses, "", "") }

// IsCurrent reports whether the credential of u was not revoked, and did not expire more than a day
// before atMs. So long, the last use of a certificate explains why its program is refused.
func (t *accessTable) IsCurrent(u *Use, atMs int64) bool {
	if u.IsCertificate() {
		p := t.Principal(u.Principal)
		return p != nil && u.Issued >= p.Since && u.Expires > atMs-expiredKeptMs
	}
	c, exists := t.credentials.Get(u.ID)
	return exists && c.Principal == u.Principal
}

const expiredKeptMs = 24 * 3_600_000

// KeepsUses reports whether the store has the level for NoteUses.
func (a *Access) KeepsUses() bool { return a.level >= Level2 }

// NoteUses says that credentials are in use. Each node proposes it for its own callers.
type NoteUses struct{ Uses []Use } // without First and Last

// Kind returns KindNoteUses.
func (*NoteUses) Kind() Kind { return KindNoteUses }

func (*NoteUses) traits() traits { return byCluster(Level2) }

func (*NoteUses) needs(_ *Request, to []Need) []Need { return to }

func (op *NoteUses) validate() error {
	if len(op.Uses) > MaxNotedUses {
		return invalid("uses", "are more than %d", MaxNotedUses)
	}
	for _, u := range op.Uses {
		if PrincipalProblem(u.Principal) != "" || requestIDProblem(u.ID) != "" {
			return invalid("uses", "need a principal and an ID")
		}
	}
	return nil
}

func (op *NoteUses) encode(e *codec.Encoder) {
	e.Uint(uint64(len(op.Uses)))
	for i := range op.Uses {
		EncodeUse(e, &op.Uses[i])
	}
}

func (op *NoteUses) decode(d *codec.Decoder) {
	*op = NoteUses{}
	for n := d.Count(maxBlob); len(op.Uses) < n && d.Err() == nil; {
		op.Uses = append(op.Uses, DecodeUse(d))
	}
}

func (*NoteUses) fingerprint(e *codec.Encoder) { e.String("") }

func (op *NoteUses) apply(b *Batch) Decision {
	t := &b.s.accessTable
	t.uses = t.uses.Copy()
	certificates := -1 // counted at the first new use, which is rare
	for _, u := range op.Uses {
		if !t.IsCurrent(&u, b.wallMs) {
			continue
		}
		u.First, u.Last = b.wallMs, b.wallMs
		if old := t.Use(u.Key()); old != nil {
			u.First = old.First
		} else {
			if certificates < 0 {
				certificates = t.dropVoidUses(b.wallMs)
			}
			if u.IsCertificate() {
				if certificates++; certificates > MaxCertificates {
					continue
				}
			}
		}
		t.uses.Set(u.Key(), &u)
	}
	return b.applied(Recorded)
}

// dropVoidUses drops the uses that are not current, and returns how many certificates are left.
func (t *accessTable) dropVoidUses(atMs int64) (certificates int) {
	var void []string
	for u := range t.Uses() {
		if !t.IsCurrent(u, atMs) {
			void = append(void, u.Key())
		} else if u.IsCertificate() {
			certificates++
		}
	}
	for _, key := range void {
		t.uses.Delete(key)
	}
	return certificates
}

// EncodeUse appends the fields of u.
func EncodeUse(e *codec.Encoder, u *Use) {
	e.String(u.Principal)
	e.String(u.ID)
	for _, ms := range [...]int64{u.Issued, u.Expires, u.First, u.Last} {
		e.Int(ms)
	}
}

// DecodeUse reads the fields of a Use.
func DecodeUse(d *codec.Decoder) Use {
	return Use{Principal: d.String(maxText), ID: d.String(maxText), Issued: d.Int(), Expires: d.Int(), First: d.Int(), Last: d.Int()}
}
