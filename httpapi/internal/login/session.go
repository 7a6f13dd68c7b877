package login

import (
	"context"
	"fmt"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Session is a successful sign-in. Unlike the logins of workloads, no two share a secret.
type Session struct {
	fsm.Login
	Person *fsm.Person
	Roles  []fsm.Role
	Secret string
}

// PersonError is the failure of a sign-in after the provider has said who it is. The audit log names them.
type PersonError struct {
	error
	Person *fsm.Person
	Roles  []fsm.Role // that the sign-in would give
}

func (e *PersonError) Unwrap() error { return e.error }

func (s *SignOn) beginSession(ctx context.Context, f *flow, a *account) (_ *Session, err error) {
	i := f.issuer
	person := i.NewPerson(a.subject, a.name, a.groups)
	secret := wire.NewSecret()
	credential := fsm.Credential{ID: secret.ID, Principal: person.ID, Sum: secret.Sum, Expires: s.logins.now().UnixMilli() + i.SessionMs()}
	op := &fsm.SignIn{Person: person, Credential: credential, IssuerSum: i.Sum(), LacksGroups: a.lacksGroups && f.level >= fsm.Level6}
	command := fsm.NewCommand(fsm.Request{}, op)
	if err := fsm.Validate(command); err != nil {
		return nil, refusef("the account of %q can't be used: %v", a.name, err)
	}
	rules := s.logins.node.Access()
	roles := rules.RolesOf(&person)
	defer func() {
		if err != nil {
			err = &PersonError{err, &person, roles}
		}
	}()
	hasRole := len(roles) > 0
	if hasRole && a.lacksGroups && !op.LacksGroups { // below Level6, they would silently get only the role of their subject
		return nil, a.explainNoRole(i)
	}
	// The store must hear of a person who has left their last group, so that their sessions end.
	if !hasRole && rules.Person(person.ID) == nil {
		return nil, a.explainNoRole(i)
	}
	d, err := s.logins.node.Propose(ctx, proposeTimeout, command)
	switch {
	case err != nil:
		return nil, err
	case d.Outcome == fsm.OutcomeApplied:
		credential.Expires = min(credential.Expires, d.WallMs+i.SessionMs())
		return &Session{fsm.Login{Credential: credential, Issuer: i.Name, Subject: a.subject}, &person, roles, secret.Text}, nil
	case d.Code == fsm.LimitExceeded:
		return nil, refusef("the store has reached its limit of %s. Ask an administrator to end some sessions", d.Limit)
	case !hasRole || a.lacksGroups:
		return nil, a.explainNoRole(i)
	}
	return nil, refusef("the settings of %s have changed meanwhile (%s). Sign in again", i.Name, d.Code)
}

// SignOut ends a session.
func (s *SignOn) SignOut(ctx context.Context, session *fsm.Login) error {
	d, err := s.logins.node.Propose(ctx, proposeTimeout, fsm.NewCommand(fsm.Request{}, &fsm.SignOut{ID: session.ID, Sum: session.Sum}))
	if err == nil && d.Outcome != fsm.OutcomeApplied {
		return fmt.Errorf("the store has not ended the session (%s)", d.Code)
	}
	return err
}
