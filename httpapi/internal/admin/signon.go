package admin

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/login"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	maxSignOnBody = 32 << 10
	signOnTimeout = 20 * time.Second // below the silence that proxies must allow
	codeLoggedOut = "logged_out"     // in the audit log
)

// Sessions serves the routes with which people sign in and out.
type Sessions struct {
	Access  *access.Checker
	Answers *answer.Sender
	SignOn  *login.SignOn
}

// ListProviders says where people can sign in.
func (h *Sessions) ListProviders(w http.ResponseWriter, _ *call.Call) error {
	call.SendOK(w, h.SignOn.Offer())
	return nil
}

// Begin begins a sign-in. It stores nothing.
func (h *Sessions) Begin(w http.ResponseWriter, c *call.Call) error {
	var body wire.SignOnBegin
	if err := readFromStranger(w, c, &body); err != nil {
		return err
	}
	begun, err := h.SignOn.Begin(c.Context(), body)
	if err != nil {
		return signOnProblem(err)
	}
	sendApplied(w, begun)
	return nil
}

// Finish gives a credential for the response of a provider.
func (h *Sessions) Finish(w http.ResponseWriter, c *call.Call) error {
	var body wire.SignOnFinish
	if err := readFromStranger(w, c, &body); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), signOnTimeout)
	defer cancel()
	session, err := h.SignOn.Finish(ctx, &body)
	if failure, ok := errors.AsType[*login.PersonError](err); ok {
		c.Who.Principal, c.Person = failure.Person.ID, failure.Person
		if problem.Of(err).Unknown { // their other sessions may have these roles now
			c.Roles = failure.Roles
			h.Answers.Audit.AddChange(c, fsm.Code(wire.CodeOutcomeUnknown), 0)
		}
	}
	if err != nil {
		return signOnProblem(err)
	}
	c.Roles = session.Roles
	sendApplied(w, &wire.LoggedIn{
		Login:  h.audit(c, codeLoggedIn, &session.Login, session.Person),
		Secret: session.Secret, RemainingMs: max(0, session.Expires-h.Access.Clock.Now().UnixMilli()),
	})
	return nil
}

// SignOut ends the caller's session. It ends no other credential, because those may be shared.
func (h *Sessions) SignOut(w http.ResponseWriter, c *call.Call) error {
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	state, err := h.Access.Newest.Read(c.Context())
	if err != nil {
		return err
	}
	who, _, err := h.Access.Identify(c, fsm.AccessOf(state), h.Access.Clock.Now()) // also without access control
	if err != nil {
		return err
	}
	session, person := state.Login(who.Credential), state.Person(who.Principal)
	if session == nil || person == nil {
		return problem.Invalid("Authorization", "must have the secret of a person's session")
	}
	if err := h.SignOn.SignOut(c.Context(), session); err != nil {
		return err
	}
	sendApplied(w, h.audit(c, codeLoggedOut, session, person))
	return nil
}

// audit logs what has happened to a session, and returns the session as callers see it.
func (h *Sessions) audit(c *call.Call, code fsm.Code, session *fsm.Login, person *fsm.Person) wire.Login {
	c.Who = fsm.Who{Principal: session.Principal, Credential: session.ID}
	c.Person, c.PersonRules = person, nil // no role is needed for this
	c.Names = []string{session.Issuer, session.Subject}
	h.Answers.Audit.AddChange(c, code, 0)
	shown := loginOf(session)
	shown.Person = view.PersonOf(person.Ref())
	return shown
}

func readFromStranger(w http.ResponseWriter, c *call.Call, body any) error {
	if err := c.Ticket.StartStranger(c.Network()); err != nil {
		return err
	}
	return c.ReadJSON(w, maxSignOnBody, body)
}

func sendApplied(w http.ResponseWriter, body any) {
	w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Applied]
	call.SendOK(w, body)
}

// signOnProblem gives no 5xx for a provider that is down. A load balancer might drop the nodes for that.
func signOnProblem(err error) *problem.Problem {
	if failure, ok := errors.AsType[*login.ProviderError](err); ok {
		return &problem.Problem{Code: wire.CodeProviderUnavailable, Detail: failure.Error()}
	}
	return loginProblem(err)
}
