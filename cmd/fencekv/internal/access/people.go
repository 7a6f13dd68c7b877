package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// person returns who is signed in with an ID or a name, or nil. People may choose their names, so a name
// never hides a principal, a secret or the ID of another person.
func (now *accessNow) person(name string) (*wire.SignedIn, error) {
	if _, err := now.principal(name); err == nil || now.hasCredential(name) {
		return nil, nil
	}
	if i := slices.IndexFunc(now.People, func(p wire.SignedIn) bool { return p.ID == name }); i >= 0 {
		return &now.People[i], nil
	}
	found := now.peopleCalled(name)
	switch len(found) {
	case 0:
		return nil, nil
	case 1:
		return &found[0], nil
	}
	var ids []string
	for _, p := range found {
		ids = append(ids, p.ID)
	}
	return nil, fmt.Errorf("%d people are called %s\nName one by their ID: %s", len(ids), term.Printable(name), strings.Join(ids, ", "))
}

// peopleCalled returns the people with exactly this name, or else those whose name differs only in case.
func (now *accessNow) peopleCalled(name string) []wire.SignedIn {
	var exact, similar []wire.SignedIn
	for _, p := range now.People {
		if p.Name == name {
			exact = append(exact, p)
		} else if strings.EqualFold(p.Name, name) {
			similar = append(similar, p)
		}
	}
	if exact != nil {
		return exact
	}
	return similar
}

func (now *accessNow) hasCredential(id string) bool {
	return slices.ContainsFunc(now.Credentials, func(c wire.Credential) bool { return c.ID == id }) ||
		slices.ContainsFunc(now.Logins, func(l wire.Login) bool { return l.ID == id })
}

// sessions returns the sessions of each person by ID. Those that end first come first.
func (now *accessNow) sessions() map[string][]wire.Login {
	byID := map[string][]wire.Login{}
	for _, l := range slices.SortedStableFunc(slices.Values(now.Logins), func(a, b wire.Login) int { return a.Expires.Compare(b.Expires) }) {
		if l.Person.ID != "" {
			byID[l.Person.ID] = append(byID[l.Person.ID], l)
		}
	}
	return byID
}

// describe returns the grants and roles of a principal or a person, as whoami shows them.
func (now *accessNow) describe(name string) (*wire.Caller, error) {
	who := &wire.Caller{AccessControl: now.AccessControl}
	p, err := now.person(name)
	if err != nil {
		return nil, err
	}
	if p == nil {
		who.Principal, err = now.principal(name)
		return who, now.orSignedOut(err)
	}
	who.Name, who.Person, who.Issuer, who.Subject = p.ID, p.Person, p.Issuer, p.Subject
	for _, role := range p.Roles {
		principal, _ := now.principal(role.Principal)
		role.Grants = principal.Grants
		who.Roles = append(who.Roles, role)
		for _, g := range role.Grants {
			who.Grants = withRights(who.Grants, g.Prefix, rightsOn(who.Grants, g.Prefix)|rightsOf(g))
		}
	}
	return who, nil
}

// noteNamesakes names the people whom a principal of the same name hides.
func (a *accessApp) noteNamesakes(now *accessNow, name string) {
	if _, err := now.principal(name); err != nil {
		return
	}
	for _, p := range now.peopleCalled(name) {
		cli.Notef(a.App, "This is about the principal %s. A person has that name, too. For them, use the ID %s\n", name, p.ID)
	}
}

// orSignedOut adds another explanation to the error for an unknown name, which may be nil.
func (now *accessNow) orSignedOut(err error) error {
	if err == nil || !now.hasSignOn() {
		return err
	}
	return fmt.Errorf("%w\nA person is known only while they have a session. See fencekv access ls --people", err)
}

func (now *accessNow) hasSignOn() bool {
	return slices.ContainsFunc(now.Issuers, func(i wire.Issuer) bool { return i.SignOn != nil })
}

func (a *accessApp) listPeople(now *accessNow) error {
	people := append([]wire.SignedIn{}, now.People...)
	slices.SortStableFunc(people, func(x, y wire.SignedIn) int { return cmp.Compare(x.Name, y.Name) })
	body := struct {
		People []wire.SignedIn `json:"people"`
	}{people}
	return a.ShowAs(body, func() term.Sheet {
		s := term.Sheet{Head: []string{"person", "id", "roles", "sessions", "until"}}
		sessions := now.sessions()
		for _, p := range people {
			var until string
			for _, l := range sessions[p.ID] {
				until = term.ShownTime(l.Expires)
			}
			s.Rows = append(s.Rows, []string{p.Name, p.ID, roleNames(p.Roles), term.Number(len(sessions[p.ID])), until})
		}
		return s
	})
}

func (a *accessApp) showPerson(now *accessNow, who *wire.Caller) error {
	body := struct {
		wire.SignedIn
		Sessions []wire.Login `json:"sessions"`
	}{wire.SignedIn{Person: who.Person, Issuer: who.Issuer, Subject: who.Subject, Roles: who.Roles}, now.sessions()[who.Name]}
	return a.ShowAs(body, func() term.Sheet {
		s := callerSheet(who)
		s.Rows = append(s.Rows, []string{"login of", who.Subject + " at " + who.Issuer})
		for _, l := range body.Sessions {
			s.Rows = append(s.Rows, []string{"session", l.ID + " until " + term.ShownTime(l.Expires)})
		}
		return s
	})
}

// callerSheet is principalSheet for a principal or a person.
func callerSheet(who *wire.Caller) term.Sheet {
	s := principalSheet(&who.Principal)
	if who.Person.ID != "" {
		s.Rows = slices.Insert(s.Rows, 0, []string{"person", who.Person.Name})
	}
	for _, role := range who.Roles {
		s.Rows = append(s.Rows, []string{"role", describeRole(role)})
	}
	return s
}

func roleNames(roles []wire.Role) string {
	var names []string
	for _, role := range roles {
		names = append(names, role.Principal)
	}
	return strings.Join(slices.Compact(names), ",")
}

func describeRole(role wire.Role) string {
	if role.Group == "" {
		return role.Principal + ", by their subject"
	}
	return role.Principal + ", by the group " + term.Printable(role.Group)
}

// explainRoles adds to v each role that gives a person the right, because they keep it until all of those
// are gone. It returns that as text.
func (v *verdict) explainRoles(roles []wire.Role, need fsm.Need) string {
	if len(roles) == 0 {
		return ""
	}
	if !v.Allowed {
		return "Their roles are " + roleNames(roles) + "\n"
	}
	v.Roles = rolesWith(roles, need)
	if v.Roles == nil { // it takes several roles together
		v.Roles = rolesWith(roles, fsm.Need{Right: rightsOf(*v.Grant), Key: v.Grant.Prefix})
	}
	var text strings.Builder
	for _, role := range v.Roles {
		fmt.Fprintf(&text, "  as %s: %s on %s\n", describeRole(role), rightsOf(role.Grants[0]), place(role.Grants[0].Prefix))
	}
	return text.String()
}

// rolesWith returns the roles that meet need, each with only the grant that does.
func rolesWith(roles []wire.Role, need fsm.Need) (found []wire.Role) {
	for _, role := range roles {
		if g := principalOf(&wire.Principal{Grants: role.Grants}).GrantFor(need.Right, need.Key); g != nil {
			role.Grants = []wire.Grant{{Prefix: g.Prefix, Rights: g.Rights.Names()}}
			found = append(found, role)
		}
	}
	return found
}
