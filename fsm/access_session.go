package fsm

import (
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/fsm/codec"
)

// SignIn adds a session, and gives the person's other sessions the same name and groups. A node proposes
// it after it has checked a token. If the person has no role, it is refused, and their sessions end.
type SignIn struct {
	Person     Person     // see Issuer.NewPerson
	Credential Credential // its principal is the person's ID
	IssuerSum  [32]byte   // Issuer.Sum

	// LacksGroups says that the provider has sent no claim for groups. It needs Level6. The sign-in is
	// refused, and the person's sessions keep only the roles of their subject.
	LacksGroups bool
}

// Kind returns KindSignIn.
func (*SignIn) Kind() Kind { return KindSignIn }

func (op *SignIn) traits() traits {
	if op.LacksGroups {
		return byCluster(Level6)
	}
	return byCluster(Level5)
}

func (*SignIn) needs(_ *Request, to []Need) []Need { return to }

func (op *SignIn) validate() error {
	c := &op.Credential
	if requestIDProblem(c.ID) != "" || c.ID == SocketCredential || c.Principal != op.Person.ID || c.Join != "" || c.Expires <= 0 {
		return invalid("session", "needs an ID, its person and an end")
	}
	if op.LacksGroups && len(op.Person.Groups) > 0 {
		return invalid("groups", "must be empty if their claim is missing")
	}
	return validatePerson(&op.Person)
}

func (op *SignIn) encode(e *codec.Encoder) {
	EncodePerson(e, &op.Person)
	EncodeCredential(e, &op.Credential)
	e.Sum(op.IssuerSum)
	if op.LacksGroups { // the bytes of Level5 must stay as they are
		e.Bool(true)
	}
}

func (op *SignIn) decode(d *codec.Decoder) {
	*op = SignIn{Person: DecodePerson(d), Credential: DecodeCredential(d), IssuerSum: d.Sum()}
	if d.More() {
		op.LacksGroups = d.Bool()
		if !op.LacksGroups {
			d.Fail(codec.ErrCanonical)
		}
	}
}

func (op *SignIn) fingerprint(e *codec.Encoder) { op.encode(e) }

func (op *SignIn) apply(b *Batch) Decision {
	p := op.Person
	i, known := b.s.Issuer(p.Issuer), b.s.Person(p.ID)
	if i == nil || i.Sum() != op.IssuerSum || p.ID != i.personID(p.Subject) || known != nil && known.Subject != p.Subject {
		return *b.refuse(Unauthenticated)
	}
	if c := b.s.Credential(op.Credential.ID); c != nil {
		if c.Sum != op.Credential.Sum {
			return *b.refuse(Unauthenticated)
		}
		return b.applied(Recorded) // a resend
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	rights := b.s.roleIndex.deriveRights(&p)
	if rights == nil {
		if known != nil {
			b.reviseSessions(b.s.SessionsOf(known)...)
		}
		return *b.refuse(Unauthenticated)
	}
	if op.LacksGroups {
		b.dropGroups(known)
		return *b.refuse(Unauthenticated)
	}
	// As for workloads, nobody pushes out another's login, and a full table still takes a person's first.
	switch sessions := b.s.SessionsOf(&p); {
	case len(sessions) == 0 && b.s.people.Len() >= MaxPeople:
		return *b.refuseLimit("people", MaxPeople)
	case len(sessions) >= MaxSessions || len(sessions) > 0 && b.s.logins.Len() >= MaxLogins:
		b.reviseSessions(slices.MinFunc(sessions, func(x, y *Login) int { return cmp.Compare(x.Expires, y.Expires) }))
	case known != nil && !slices.Equal(known.Groups, p.Groups):
		b.reviseSessions()
	}
	session := &Login{Credential: op.Credential, Issuer: p.Issuer, Subject: p.Subject}
	session.Expires = min(session.Expires, b.wallMs+i.SessionMs())
	b.s.unshareLogins()
	b.s.putLogin(session)
	b.s.people.Set(p.ID, rights)
	return b.applied(Recorded)
}

// dropGroups takes all groups from a person whose subject has a role. known is nil if they have no session.
func (d *draft) dropGroups(known *Person) {
	if known == nil || len(known.Groups) == 0 {
		return
	}
	p := *known
	p.Groups = nil
	d.s.unshareLogins()
	d.s.people.Set(p.ID, d.s.roleIndex.deriveRights(&p))
	d.reviseSessions()
}

// reviseSessions removes the logins that end early. It takes a revision, so that nodes check the rights of
// open watches and waits again.
func (d *draft) reviseSessions(ended ...*Login) {
	d.s.removeLogins(ended...)
	d.s.accessRevision = d.nextRevision()
}

// SignOut ends one session, if it still exists. A node proposes it for a caller who has shown its secret.
// It leaves the login of a workload alone, because others may share that.
type SignOut struct {
	ID  string   // Credential.ID
	Sum [32]byte // Credential.Sum
}

// Kind returns KindSignOut.
func (*SignOut) Kind() Kind { return KindSignOut }

func (*SignOut) traits() traits { return byCluster(Level5) }

func (*SignOut) needs(_ *Request, to []Need) []Need { return to }

func (op *SignOut) validate() error {
	if requestIDProblem(op.ID) != "" {
		return invalid("session", "needs an ID")
	}
	return nil
}

func (op *SignOut) encode(e *codec.Encoder) {
	e.String(op.ID)
	e.Sum(op.Sum)
}

func (op *SignOut) decode(d *codec.Decoder) { *op = SignOut{ID: d.String(maxBlob), Sum: d.Sum()} }

func (op *SignOut) fingerprint(e *codec.Encoder) { op.encode(e) }

func (op *SignOut) apply(b *Batch) Decision {
	if l := b.s.Login(op.ID); l != nil && l.Sum == op.Sum && isPersonID(l.Principal) {
		if refusal := b.checkNumbersLeft(); refusal != nil {
			return *refusal
		}
		b.reviseSessions(l)
	}
	return b.applied(Recorded)
}
