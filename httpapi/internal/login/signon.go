package login

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/trouble"
)

var (
	labelPattern    = lazy.Regexp(`^[a-z0-9-]{0,32}$`)
	verifierPattern = lazy.Regexp(`^[\w-]{43}$`)
)

// SignOn signs people in, with the code flow of OpenID Connect and PKCE.
//
// A node remembers nothing between Begin and Finish. The caller keeps the verifier, and the state and
// the nonce follow from that. So any node can finish a sign-in, and strangers can't fill a table.
type SignOn struct {
	logins    *Service
	providers *providers
}

// NewSignOn returns the sign-on of a node. clientSecret is httpapi.Config.ClientSecret.
func NewSignOn(logins *Service, clientSecret func(issuerURL, clientID string) (string, error)) *SignOn {
	return &SignOn{logins: logins, providers: newProviders(clientSecret, logins.now)}
}

// Offer lists the providers that this node knows. It needs no leader.
func (s *SignOn) Offer() *wire.SignOnOffer {
	offer := &wire.SignOnOffer{Providers: []wire.SignOnProvider{}}
	for i := range s.logins.node.Access().Issuers() {
		if i.SignOn != nil {
			offer.Providers = append(offer.Providers, wire.SignOnProvider{Name: i.Name, ReturnURLs: i.SignOn.ReturnURLs})
		}
	}
	return offer
}

// Begin returns where to send the browser. Its errors are like those of Finish.
func (s *SignOn) Begin(ctx context.Context, request wire.SignOnBegin) (*wire.SignOnBegun, error) {
	f, err := s.flowOf(ctx, request, oauth2.GenerateVerifier())
	if err != nil {
		s.logins.count(err)
		return nil, err
	}
	address := f.config().AuthCodeURL(f.state(), oauth2.S256ChallengeOption(f.verifier), oidc.Nonce(f.nonce()))
	return &wire.SignOnBegun{URL: address, State: f.state(), Verifier: f.verifier}, nil
}

// Finish redeems the code in a provider's response, and begins a session. Errors are a Refusal, a
// *ProviderError, an *fsm.InvalidError, or another failure that may pass.
func (s *SignOn) Finish(ctx context.Context, request *wire.SignOnFinish) (session *Session, err error) {
	defer func() { s.logins.count(err) }()
	if !verifierPattern().MatchString(request.Verifier) {
		return nil, &fsm.InvalidError{Field: "verifier", Problem: "must be the one with which the sign-in began"}
	}
	f, err := s.flowOf(ctx, request.SignOnBegin, request.Verifier)
	if err != nil {
		return nil, err
	}
	code, err := f.codeIn(request.Response)
	if err != nil {
		return nil, err // not for the log, because any stranger can choose its text
	}
	account, err := s.accountFor(ctx, f, code)
	if err == nil {
		session, err = s.beginSession(ctx, f, account)
	}
	s.report(f.issuer, err)
	if err == nil {
		s.reportName(f.issuer, account)
	}
	return session, err
}

func (s *SignOn) flowOf(ctx context.Context, request wire.SignOnBegin, verifier string) (*flow, error) {
	if !labelPattern().MatchString(request.Label) {
		return nil, &fsm.InvalidError{Field: "label", Problem: "must be at most 32 lowercase letters, digits and dashes"}
	}
	state, err := s.logins.newest(ctx)
	if err != nil {
		return nil, err
	}
	i := state.Issuer(request.Issuer)
	if i == nil || i.SignOn == nil {
		return nil, refusef("there is no provider named %.64q", request.Issuer)
	}
	if !slices.Contains(i.SignOn.ReturnURLs, request.ReturnURL) {
		return nil, refusef("%.200q is not a return address of %s. Use the console at %s, or ask an administrator to add this address",
			request.ReturnURL, i.Name, i.SignOn.ReturnURLs[0])
	}
	endpoints, err := s.providers.endpointsOf(ctx, i)
	if err != nil {
		s.report(i, err)
		return nil, err
	}
	return &flow{request: request, verifier: verifier, issuer: i, endpoints: endpoints, level: state.Level()}, nil
}

// accountFor returns what the provider says about the person who got code.
func (s *SignOn) accountFor(ctx context.Context, f *flow, code string) (*account, error) {
	tokens, err := s.providers.redeem(ctx, f, code)
	if err != nil {
		return nil, err
	}
	text, _ := tokens.Extra("id_token").(string)
	if text == "" {
		return nil, Refusal("the provider has sent no ID token. Ask an administrator to allow the scope openid")
	}
	t, err := parseToken(text)
	if err != nil {
		return nil, err
	}
	t.provider = f.issuer.Name
	who, _, err := s.logins.checkToken(ctx, t)
	if errors.Is(err, ErrNoKeys) {
		return nil, &ProviderError{f.issuer.Name, err}
	}
	if err != nil {
		return nil, err
	}
	all, err := t.allClaims()
	if err != nil {
		return nil, err
	}
	// Package oidc leaves these two checks to its caller.
	if !hmac.Equal([]byte(all.text("nonce")), []byte(f.nonce())) {
		return nil, Refusal("the token has a wrong nonce, so it belongs to another sign-in. Sign in again")
	}
	if party := all.text("azp"); party != "" && party != f.issuer.Audience {
		return nil, refusef("the token was issued to the client %.200q, not to %q", party, f.issuer.Audience)
	}
	return readAccount(f.issuer, who.subject, all, func() (claims, error) { return s.providers.userInfo(ctx, f, tokens, who.subject) })
}

// report tells the operator how the latest sign-in at i has ended.
func (s *SignOn) report(i *fsm.Issuer, err error) {
	troubles, log := s.logins.troubles, s.logins.log
	if failure, ok := errors.AsType[*ProviderError](err); ok && !errors.Is(failure.cause, context.Canceled) {
		troubles.Report(log, trouble.SignOn, i.Name, "issuer", i.Name, "error", failure.cause)
	} else if refusal, ok := errors.AsType[Refusal](err); ok {
		troubles.Report(log, trouble.Logins, i.URL, "issuer", i.URL, "reason", refusal)
	} else if err == nil {
		troubles.End(trouble.SignOn, i.Name)
		troubles.End(trouble.Logins, i.URL)
	}
}

// reportName tells the operator if the latest session at i did not get its name from the chosen claim.
func (s *SignOn) reportName(i *fsm.Issuer, a *account) {
	if a.isMisnamed {
		s.logins.troubles.Report(s.logins.log, trouble.NameClaim, i.Name, "issuer", i.Name, "claim", i.SignOn.NameClaim)
	} else {
		s.logins.troubles.End(trouble.NameClaim, i.Name)
	}
}

// flow is one sign-in.
type flow struct {
	request   wire.SignOnBegin
	verifier  string
	issuer    *fsm.Issuer
	endpoints *discovery
	level     uint64 // of the store
}

func (f *flow) config() *oauth2.Config {
	scopes := f.issuer.SignOn.Scopes
	if len(scopes) == 0 {
		scopes = []string{"profile", "email"}
	}
	if !slices.Contains(scopes, oidc.ScopeOpenID) {
		scopes = append([]string{oidc.ScopeOpenID}, scopes...)
	}
	return &oauth2.Config{
		ClientID: f.issuer.Audience, RedirectURL: f.request.ReturnURL, Scopes: scopes,
		Endpoint: oauth2.Endpoint{AuthURL: f.endpoints.Authorization, TokenURL: f.endpoints.Token},
	}
}

func (f *flow) state() string { return strings.TrimPrefix(f.request.Label+"."+f.derive("state"), ".") }

func (f *flow) nonce() string { return f.derive("nonce") }

// derive returns a value that belongs to this sign-in alone, and doesn't reveal its verifier.
func (f *flow) derive(purpose string) string {
	mac := hmac.New(sha256.New, []byte(f.verifier))
	fmt.Fprintf(mac, "%q", []string{purpose, f.issuer.Name, f.issuer.URL, f.issuer.Audience, f.request.ReturnURL})
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// codeIn checks that a response belongs to f, and returns its code.
func (f *flow) codeIn(response string) (string, error) {
	query, err := url.ParseQuery(response)
	switch {
	case err != nil || !hmac.Equal([]byte(query.Get("state")), []byte(f.state())):
		return "", Refusal("the response has a wrong state, so it belongs to another sign-in. Sign in again")
	case query.Has("error"):
		return "", refusef("the provider has refused the sign-in: %s. Ask its administrator", describeError(query.Get("error"), query.Get("error_description")))
	case (query.Has("iss") || f.endpoints.NamesItself) && query.Get("iss") != f.issuer.URL: // RFC 9207
		return "", refusef("the response comes from the issuer %.200q, not from %s", query.Get("iss"), f.issuer.Name)
	case query.Get("code") == "":
		return "", Refusal("the response has no code. Sign in again")
	}
	return query.Get("code"), nil
}

func describeError(code, description string) string {
	return fmt.Sprintf("%.400q", strings.TrimSuffix(code+": "+description, ": "))
}

func refusef(format string, args ...any) Refusal { return Refusal(fmt.Sprintf(format, args...)) }
