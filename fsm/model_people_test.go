package fsm_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// company is the issuer of people in tests. Its roles are the principals of random histories.
var company = fsm.Issuer{
	Name: "corp", URL: "https://id.test", Audience: "kv", SignOn: &fsm.SignOn{ReturnURLs: []string{"https://kv.test/ui/"}},
	Mappings: []fsm.Mapping{{Subject: "kim", Principal: "cy"}},
	Groups: []fsm.GroupMapping{
		{Group: "db", Principal: "bob"}, {Group: "db", Principal: "cy"}, {Group: "dev", Principal: "bob"}, {Group: "ops", Principal: "ann"},
	},
}

func signIn(i *fsm.Issuer, session, subject string, expiresMs int64, groups ...string) *fsm.SignIn {
	p := i.NewPerson(subject, subject+" Doe", groups)
	return &fsm.SignIn{Person: p, Credential: fsm.Credential{ID: session, Principal: p.ID, Expires: expiresMs}, IssuerSum: i.Sum()}
}

func withoutClaim(op *fsm.SignIn) *fsm.SignIn {
	op.Person.Groups, op.LacksGroups = nil, true
	return op
}

// drawSignIn lets two people sign in with some groups, usually after the issuer was set.
func drawSignIn(a *author, s *fsm.State, id string, c *choices) []fsm.Op {
	lasting := company
	lasting.MaxTTLMs = pick(c, int64(0), dayMs, dayMs)
	ops := []fsm.Op{&fsm.ChangeAccess{Principals: everybody[1:], Issuers: []fsm.Issuer{lasting}}}
	for _, subject := range []string{"kim", "lee"} {
		groups := slices.DeleteFunc([]string{"ops", "db", "dev", "unmapped"}, func(string) bool { return c.of(3) == 0 })
		op := signIn(&company, fmt.Sprint(id, subject), subject, wallStart+a.clock+pick(c, int64(9_000), 2*dayMs, 2*dayMs), groups...)
		if s.Level() >= fsm.Level6 && !slices.Contains(groups, "unmapped") {
			op = withoutClaim(op)
		}
		ops = append(ops, op)
	}
	return ops[c.of(4)/3:]
}

// drawSignOut takes away a session, a person or some mappings.
func drawSignOut(_ *author, s *fsm.State, _ string, c *choices) []fsm.Op {
	if s.PersonCount() == 0 {
		return nil
	}
	l, fewer := pick(c, slices.Collect(s.Logins())...), company
	fewer.Groups = slices.DeleteFunc(slices.Clone(company.Groups), func(fsm.GroupMapping) bool { return c.of(2) == 0 })
	return []fsm.Op{pick[fsm.Op](c,
		&fsm.SignOut{ID: l.ID}, &fsm.ChangeAccess{RemovePrincipals: []string{l.Principal}}, &fsm.ChangeAccess{Issuers: []fsm.Issuer{fewer}},
	)}
}

// preferPerson lets a session send most requests, while people are signed in.
func preferPerson(s *fsm.State, r *fsm.Request, op fsm.Op, n int) {
	if s.PersonCount() > 0 && s.AccessControl() && n%4 != 0 && op.Kind() != fsm.KindChangeAccess && !factsOf(op).byCluster {
		l := slices.Collect(s.Logins())[n/4%s.LoginCount()]
		r.Author, r.Credential, r.Issued = l.Principal, l.ID, 0
	}
}

func isPerson(principal string) bool { return strings.Contains(principal, ":") }

func (m *model) rolesOf(p *fsm.Person) (roles []*fsm.Principal) {
	i := m.issuers[p.Issuer]
	for _, role := range sorted(m.principals) {
		mapped := slices.Contains(i.Mappings, fsm.Mapping{Subject: p.Subject, Principal: role.Name})
		for _, group := range p.Groups {
			mapped = mapped || slices.Contains(i.Groups, fsm.GroupMapping{Group: group, Principal: role.Name})
		}
		if mapped && !role.Disabled {
			roles = append(roles, role)
		}
	}
	return roles
}

func (m *model) Principal(name string) *fsm.Principal {
	if m.people[name] == nil {
		return m.principals[name]
	}
	all := &fsm.Principal{Name: name}
	for _, role := range m.rolesOf(m.people[name]) {
		all.Grants = append(all.Grants, role.Grants...)
		all.Limits.Locks, all.Limits.Waiters = max(all.Limits.Locks, role.Limits.Locks), max(all.Limits.Waiters, role.Limits.Waiters)
	}
	return all
}

// authorOf returns the first role with the narrowest grant for the first need.
func (m *model) authorOf(principal string, needs ...fsm.Need) (string, fsm.PersonRef) {
	p := m.people[principal]
	if p == nil {
		return principal, ""
	}
	longest := -1
	for _, role := range m.rolesOf(p) {
		for _, g := range role.Grants {
			if len(needs) > 0 && len(g.Prefix) > longest && grantsAllow(&fsm.Principal{Grants: []fsm.Grant{g}}, needs[0].Right, needs[0].Key) {
				principal, longest = role.Name, len(g.Prefix)
			}
		}
	}
	return principal, fsm.PersonRef(p.ID + " " + p.Name)
}

// signIn knows no limits, because histories don't reach them.
func (m *model) signIn(op *fsm.SignIn) *fsm.Decision {
	p, known, i := op.Person, m.people[op.Person.ID], m.issuers[op.Person.Issuer]
	switch {
	case i == nil:
		return new(m.refuse(fsm.Unauthenticated))
	case m.numbersUsedUp():
		return new(m.refuseLimit(fsm.MaxNumber))
	case known != nil && (m.rolesOf(&p) == nil || !slices.Equal(known.Groups, p.Groups)):
		m.reviseAccess()
	}
	if m.rolesOf(&p) == nil {
		m.endLogins(func(l *fsm.Login) bool { return l.Principal == p.ID })
		return new(m.refuse(fsm.Unauthenticated))
	}
	if op.LacksGroups {
		if known != nil {
			p.Name = known.Name
			m.people[p.ID] = &p
		}
		return new(m.refuse(fsm.Unauthenticated))
	}
	l := &fsm.Login{Credential: op.Credential, Issuer: p.Issuer, Subject: p.Subject}
	l.Expires = min(l.Expires, m.wallMs+max(i.MaxTTLMs, 3_600_000))
	m.people[p.ID], m.logins[l.ID] = &p, l
	return nil
}

func (m *model) signOut(op *fsm.SignOut) *fsm.Decision {
	if l := m.logins[op.ID]; l == nil || !isPerson(l.Principal) {
		return nil
	}
	if m.numbersUsedUp() {
		return new(m.refuseLimit(fsm.MaxNumber))
	}
	m.reviseAccess()
	m.endLogins(func(l *fsm.Login) bool { return l.ID == op.ID })
	return nil
}

func (m *model) reviseAccess() {
	m.header.Revision++
	m.header.AccessRevision = m.header.Revision
}

// endLogins also forgets the people who have no session left.
func (m *model) endLogins(ends func(*fsm.Login) bool) {
	maps.DeleteFunc(m.logins, func(_ string, l *fsm.Login) bool { return ends(l) })
	maps.DeleteFunc(m.people, func(id string, _ *fsm.Person) bool {
		return !slices.ContainsFunc(sorted(m.logins), func(l *fsm.Login) bool { return l.Principal == id })
	})
}
