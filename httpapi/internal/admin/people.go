package admin

import (
	"context"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func signedInOf(state *fsm.State, p *fsm.Person) wire.SignedIn {
	shown := wire.SignedIn{Person: view.PersonOf(p.Ref()), Issuer: p.Issuer, Subject: p.Subject, Roles: []wire.Role{}}
	for _, role := range state.RolesOf(p) {
		shown.Roles = append(shown.Roles, wire.Role{Principal: role.Principal, Group: role.Group})
	}
	return shown
}

// addPerson tells a person where their grants come from, because most may not list the principals.
func addPerson(caller *wire.Caller, state *fsm.State, p *fsm.Person) {
	shown := signedInOf(state, p)
	caller.Person, caller.Roles = shown.Person, shown.Roles
	for i, role := range caller.Roles {
		caller.Roles[i].Grants = principalOf(state.Principal(role.Principal)).Grants
	}
}

// checkKeepsSignOn compares the issuers of change with the present ones.
func (h *Principals) checkKeepsSignOn(ctx context.Context, change *fsm.ChangeAccess) error {
	if len(change.Issuers) == 0 {
		return nil
	}
	state, err := h.Access.Newest.Read(ctx)
	if err != nil {
		return err
	}
	for _, next := range change.Issuers {
		old := state.Issuer(next.Name)
		wasForPeople := old != nil && old.SignOn != nil && !slices.Contains(change.RemoveIssuers, next.Name)
		if invalid := accessinput.CheckKeepsSignOn(&next, wasForPeople); invalid != nil {
			return problem.Invalid(invalid.Field, "%s", invalid.Problem)
		}
	}
	return nil
}
