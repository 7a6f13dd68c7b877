package fsm

import (
	"cmp"
	"iter"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Login is the credential that a workload got for a token, or the session of a Person. A Login in a State
// never changes.
//
// Logins come and go all the time, so they are kept apart from the secrets of administrators. They
// don't count towards MaxCredentials, take no revision and leave no event.
type Login struct {
	Credential
	Issuer  string // its name
	Subject string
}

// subjectKey is the beginning of the keys in accessTable.loginsBySubject that l shares with others.
func (l *Login) subjectKey() string { return l.Issuer + "\x00" + l.Subject + "\x00" }

// Login returns a login by the ID of its credential, or nil.
func (t *accessTable) Login(id string) *Login {
	l, _ := t.logins.Get(id)
	return l
}

// Logins yields the logins in order of ID.
func (t *accessTable) Logins() iter.Seq[*Login] { return withPrefix(t.logins, "", "") }

// LoginCount returns the number of logins, in constant time.
func (t *accessTable) LoginCount() int { return t.logins.Len() }

func (t *accessTable) findLogins(match func(*Login) bool) (found []*Login) {
	for l := range t.Logins() {
		if match(l) {
			found = append(found, l)
		}
	}
	return found
}

// unshareLogins must come before a change of the logins or the people.
func (t *accessTable) unshareLogins() {
	t.logins, t.loginsBySubject = t.logins.Copy(), t.loginsBySubject.Copy()
	t.people = t.people.Copy()
}

func (t *accessTable) putLogin(l *Login) {
	t.logins.Set(l.ID, l)
	t.loginsBySubject.Set(l.subjectKey()+l.ID, l)
}

func (t *accessTable) removeLogins(all ...*Login) {
	if len(all) > 0 {
		t.unshareLogins()
	}
	for _, l := range all {
		t.logins.Delete(l.ID)
		t.loginsBySubject.Delete(l.subjectKey() + l.ID)
		if p := t.Person(l.Principal); p != nil && len(t.SessionsOf(p)) == 0 {
			t.people.Delete(p.ID)
		}
	}
}

// LogIn adds a login. A node proposes it after it has checked a token. The store checks that the issuer
// and the mapping are still those that the node saw.
type LogIn struct {
	Login     Login
	IssuerSum [32]byte // Issuer.Sum
	TTLMs     int64    // of a login that may outlast its token and MaxLoginMs; 0 for others
}

// Kind returns KindLogIn.
func (*LogIn) Kind() Kind { return KindLogIn }

func (op *LogIn) traits() traits {
	if op.TTLMs != 0 {
		return byCluster(Level3)
	}
	return byCluster(Level2)
}

func (*LogIn) needs(_ *Request, to []Need) []Need { return to }

func (op *LogIn) validate() error {
	l := &op.Login
	if l.Join != "" || l.Expires == 0 || op.TTLMs < 0 || PrincipalProblem(l.Issuer) != "" || !isClaim(l.Subject) {
		return invalid("login", "needs an issuer, a subject, a principal and an end")
	}
	return validateCredential(&l.Credential)
}

func (op *LogIn) encode(e *codec.Encoder) {
	EncodeLogin(e, &op.Login)
	e.Sum(op.IssuerSum)
	if op.TTLMs != 0 { // the bytes of Level2 must stay as they are
		e.Int(op.TTLMs)
	}
}

func (op *LogIn) decode(d *codec.Decoder) {
	*op = LogIn{Login: DecodeLogin(d), IssuerSum: d.Sum()}
	if d.More() {
		if op.TTLMs = d.Int(); op.TTLMs == 0 {
			d.Fail(codec.ErrCanonical)
		}
	}
}

func (op *LogIn) fingerprint(e *codec.Encoder) { op.encode(e) }

func (op *LogIn) apply(b *Batch) Decision {
	l := op.Login
	i, p := b.s.Issuer(l.Issuer), b.s.MappedPrincipal(l.Issuer, l.Subject)
	if p == nil || p.Name != l.Principal || i.Sum() != op.IssuerSum || op.TTLMs > i.MaxTTLMs {
		return *b.refuse(Unauthenticated)
	}
	if i.SignOn != nil { // the record would not name the person
		return *b.refuse(Unauthenticated)
	}
	if c := b.s.Credential(l.ID); c != nil {
		if c.Sum != l.Sum {
			return *b.refuse(Unauthenticated)
		}
		return b.applied(Recorded) // a resend
	}
	l.Expires = min(l.Expires, b.wallMs+cmp.Or(op.TTLMs, MaxLoginMs))
	if surplus := b.s.surplusLogin(&l); surplus != nil {
		// Long logins are for programs that can't log in again, so a shorter one has to wait.
		if b.s.level >= Level3 && i.MaxTTLMs > 0 && surplus.Expires > l.Expires {
			return *b.refuse(LimitExceeded)
		}
		if refusal := b.checkNumbersLeft(); refusal != nil {
			return *refusal
		}
		b.s.removeLogins(surplus)
		b.s.accessRevision = b.nextRevision() // it ends before its time
	}
	b.s.unshareLogins()
	b.s.putLogin(&l)
	return b.applied(Recorded)
}

// surplusLogin returns the login that must make room for next, or nil. It is the one of the same subject
// that ends first. So no subject can push out another. Even a full table takes the first login of
// each mapping.
func (t *accessTable) surplusLogin(next *Login) *Login {
	var first *Login
	count := 0
	for l := range withPrefix(t.loginsBySubject, next.subjectKey(), "") {
		if count++; first == nil || l.Expires < first.Expires {
			first = l
		}
	}
	if count < MaxSubjectLogins && t.logins.Len() < MaxLogins {
		return nil
	}
	return first
}

// EncodeLogin appends the fields of l.
func EncodeLogin(e *codec.Encoder, l *Login) {
	EncodeCredential(e, &l.Credential)
	e.String(l.Issuer)
	e.String(l.Subject)
}

// DecodeLogin reads the fields of a Login.
func DecodeLogin(d *codec.Decoder) Login {
	return Login{Credential: DecodeCredential(d), Issuer: d.String(maxText), Subject: d.String(maxText)}
}
