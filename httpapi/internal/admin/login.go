package admin

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/httpapi/internal/login"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// codeLoggedIn is in the audit log for the first login that gets a credential.
const codeLoggedIn = "logged_in"

// LogIn gives a credential for a token. That comes as a bearer token, because clients and proxies
// already keep those out of their logs.
func (h *Principals) LogIn(w http.ResponseWriter, c *call.Call) error {
	scheme, token, _ := strings.Cut(c.Header.Get("Authorization"), " ")
	if len(c.Header["Authorization"]) != 1 || !strings.EqualFold(scheme, "Bearer") {
		return &problem.Problem{Code: wire.CodeUnauthenticated, Detail: "a login needs one header Authorization, with Bearer and the token of your issuer"}
	}
	ttl, err := c.QueryDuration("ttl", fsm.MaxLoginTTLMs*time.Millisecond)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), call.ReadTimeout+call.ProposeTimeout)
	defer cancel()
	result, err := h.Logins.LogIn(ctx, token, ttl)
	if err != nil {
		return loginProblem(err)
	}
	if result.IsNew {
		c.Who, c.Names = fsm.Who{Principal: result.Principal, Credential: result.ID}, []string{result.Issuer, result.Subject}
		h.Answers.Audit.AddChange(c, codeLoggedIn, 0)
	}
	w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Applied]
	call.SendOK(w, &wire.LoggedIn{Login: loginOf(&result.Login), Secret: result.Secret, RemainingMs: max(0, result.Expires-h.Access.Clock.Now().UnixMilli())})
	return nil
}

// CheckIssuer tries to fetch the keys of an issuer. A node has to do that, because the administrator's
// machine has another network and other CAs.
func (h *Principals) CheckIssuer(w http.ResponseWriter, c *call.Call) error {
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	check := wire.IssuerCheck{Read: read}
	if i := state.Issuer(c.Query.Get("name")); i == nil {
		check.Failure = "there is no issuer with this name"
	} else if err := login.TryFetch(c.Context(), i); err != nil {
		check.Failure = err.Error()
	}
	call.SendOK(w, &check)
	return nil
}

// loginProblem never says that the outcome is unknown. A credential whose secret nobody got is as good
// as none.
func loginProblem(err error) *problem.Problem {
	if refusal, ok := errors.AsType[login.Refusal](err); ok {
		return &problem.Problem{Code: wire.CodeUnauthenticated, Detail: refusal.Error()}
	}
	if errors.Is(err, login.ErrNoKeys) || errors.Is(err, login.ErrFull) {
		return &problem.Problem{Code: wire.CodeNotReady, Detail: err.Error()}
	}
	if p := problem.Of(err); !p.Unknown && p.Code != wire.CodeInternal {
		return p
	}
	return problem.New(wire.CodeNotReady)
}

func loginOf(l *fsm.Login) wire.Login {
	return wire.Login{ID: l.ID, Principal: l.Principal, Issuer: l.Issuer, Subject: l.Subject, Expires: expiry.TimeOf(l.Expires)}
}

func issuerOf(i *fsm.Issuer) wire.Issuer {
	issuer := wire.Issuer{Name: i.Name, URL: i.URL, Audience: i.Audience, CA: i.CA, Keys: i.Keys, MaxTTLMs: i.MaxTTLMs}
	for _, m := range i.Mappings {
		issuer.Mappings = append(issuer.Mappings, wire.Mapping(m))
	}
	issuer.SignOn = (*wire.SignOn)(i.SignOn)
	for _, m := range i.Groups {
		issuer.Groups = append(issuer.Groups, wire.GroupMapping(m))
	}
	return issuer
}
