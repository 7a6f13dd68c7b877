package admin

import (
	"net/http"
	"slices"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/httpapi/internal/login"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/accessjson"
)

// maxAccessBody has room for MaxAccessBytes of names and prefixes in JSON.
const maxAccessBody = 2 * fsm.MaxAccessBytes

// Principals serves the routes for principals and their credentials.
type Principals struct {
	Access    *access.Checker
	States    store.Reader
	Submitter *store.Submitter
	Answers   *answer.Sender
	Logins    *login.Service
	Throttled func(principal string) *wire.Throttled
}

// GetAccess lists all principals and credentials.
func (h *Principals) GetAccess(w http.ResponseWriter, c *call.Call) error {
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	page := wire.Access{
		Principals: []wire.Principal{}, Credentials: []wire.Credential{},
		AccessControl: state.AccessControl(), AccessRevision: state.AccessRevision(), Read: read,
	}
	for one := range state.Credentials() {
		page.Credentials = append(page.Credentials, wire.Credential{
			ID: one.ID, Principal: one.Principal, Expires: expiry.TimeOf(one.Expires), Join: one.Join,
		})
	}
	for i := range state.Issuers() {
		page.Issuers = append(page.Issuers, issuerOf(i))
	}
	for l := range state.Logins() {
		shown := loginOf(l)
		shown.Person = view.PersonOf(state.Person(l.Principal).Ref())
		page.Logins = append(page.Logins, shown)
	}
	for p := range state.People() {
		page.People = append(page.People, signedInOf(state, p))
	}
	page.Expiries = expiry.List(fsm.AccessOf(state), h.Access.Clock.Now())
	list := call.JsonList{Call: c}
	for p := range state.Principals() {
		if err := list.Add(principalOf(p)); err != nil {
			return err
		}
	}
	list.Send(w, &page)
	return nil
}

// ChangeAccess changes principals and credentials.
func (h *Principals) ChangeAccess(w http.ResponseWriter, c *call.Call) error {
	var body wire.AccessChange
	if err := c.ReadJSON(w, maxAccessBody, &body); err != nil {
		return err
	}
	if unset := accessjson.FindUnset(c.Data); unset != nil {
		return problem.Invalid(unset.Field, "%s", unset.Problem)
	}
	change := &fsm.ChangeAccess{If: body.IfRevision, RemovePrincipals: body.RemovePrincipals, RemoveCredentials: body.RemoveCredentials}
	if body.AccessControl != nil {
		change.Control = map[bool]fsm.Switch{true: fsm.SwitchOn, false: fsm.SwitchOff}[*body.AccessControl]
	}
	for _, p := range body.Principals {
		principal := accessinput.ParsePrincipal(&p)
		if slices.ContainsFunc(principal.Grants, func(g fsm.Grant) bool { return g.Rights == 0 }) {
			return problem.Invalid("rights", "of %s must be some of read, write, lock, admin, rollout, backup, restore, members, access, metrics and audit", problem.Truncate(p.Name))
		}
		change.Principals = append(change.Principals, principal)
	}
	for _, one := range body.Credentials {
		credential := fsm.Credential{ID: one.ID, Principal: one.Principal, Expires: accessinput.Milliseconds(one.Expires), Join: one.Join}
		if copy(credential.Sum[:], one.Sum) != len(credential.Sum) || len(one.Sum) != len(credential.Sum) {
			return problem.Invalid("sum", "must be the 32 bytes of a SHA-256 in base64")
		}
		change.Credentials = append(change.Credentials, credential)
	}
	change.RemoveIssuers = body.RemoveIssuers
	for _, one := range body.Issuers {
		issuer, err := accessinput.ParseIssuer(&one)
		if err != nil {
			return err
		}
		change.Issuers = append(change.Issuers, issuer)
	}
	if err := h.checkKeepsSignOn(c.Context(), change); err != nil {
		return err
	}
	c.Names = change.Names()
	return h.Submitter.Submit(w, c, change)
}

// Whoami tells callers as whom the node sees them. It also works before access control is on, so that
// they can try their credentials.
func (h *Principals) Whoami(w http.ResponseWriter, c *call.Call) error {
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	who, known := c.Context().Value(access.CallerKey{}).(fsm.Who)
	var until time.Time
	if !known {
		who, until, err = h.Access.Identify(c, fsm.AccessOf(state), h.Access.Clock.Now())
	}
	if err != nil {
		return err
	}
	caller := &wire.Caller{
		Principal:  wire.Principal{Name: who.Principal, Grants: []wire.Grant{}},
		Credential: who.Credential, Expires: until, AccessControl: state.AccessControl(), Read: read,
		Throttled: h.Throttled(who.Principal),
	}
	if p := state.Principal(who.Principal); p != nil {
		caller.Principal = principalOf(p)
	} else if known {
		caller.Principal = principalOf(&fsm.Principal{Name: who.Principal, Grants: []fsm.Grant{{Rights: rightsOnStore(state, who)}}})
	}
	if l := state.Login(who.Credential); l != nil {
		caller.Issuer, caller.Subject = l.Issuer, l.Subject
	}
	if p := state.Person(who.Principal); p != nil {
		addPerson(caller, state, p)
	}
	call.SendOK(w, caller)
	return nil
}

// rightsOnStore returns the rights that who has on the whole store.
func rightsOnStore(state *fsm.State, who fsm.Who) (rights fsm.Right) {
	for one := fsm.Right(1); one <= fsm.AllRights; one <<= 1 {
		if state.Allows(who, one, "") {
			rights |= one
		}
	}
	return rights
}

func principalOf(p *fsm.Principal) wire.Principal {
	grants := make([]wire.Grant, 0, len(p.Grants))
	for _, g := range p.Grants {
		grants = append(grants, wire.Grant{Prefix: g.Prefix, Rights: g.Rights.Names()})
	}
	return wire.Principal{
		Name: p.Name, Grants: grants, Subjects: p.Subjects, Disabled: p.Disabled,
		Since: expiry.TimeOf(p.Since), Limits: wire.PrincipalLimits(p.Limits),
	}
}
