package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
)

const (
	errMalformed = Refusal("the token is no JSON Web Token that is signed with RS256, ES256 or EdDSA")

	// errUnsigned is the same for both reasons, so that strangers don't learn which issuers there are.
	errUnsigned = Refusal("the token's issuer is not registered, or none of its keys has signed the token")
)

// maxEarly is how long before its claim nbf a token counts, because clocks differ. Package oidc allows the same.
const maxEarly = 5 * time.Minute

// token is a JSON Web Token. Its claims prove nothing until its signature is checked.
type token struct {
	text   string
	claims jwt.Claims
	parsed *jwt.JSONWebToken

	provider string // the name of the issuer from which this node got it; empty if a caller has sent it
}

// identity is what a valid token proves.
type identity struct {
	issuer    *fsm.Issuer
	subject   string
	principal string
	expires   time.Time
}

func parseToken(text string) (*token, error) {
	t := &token{text: text}
	parsed, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.RS256, jose.ES256, jose.EdDSA})
	if err != nil || parsed.UnsafeClaimsWithoutVerification(&t.claims) != nil {
		return nil, errMalformed // err may quote the token
	}
	t.parsed = parsed
	return t, nil
}

func (t *token) allClaims() (all claims, err error) {
	if t.parsed.UnsafeClaimsWithoutVerification(&all) != nil {
		return nil, errMalformed
	}
	return all, nil
}

// issuersIn returns the issuers that the token claims to be from. There can be several, because
// Kubernetes clusters have the same URL by default, each with its own keys.
func (t *token) issuersIn(rules *fsm.Access) (named []*fsm.Issuer) {
	for i := range rules.Issuers() {
		if i.URL == t.claims.Issuer && (t.provider == "" || t.provider == i.Name) {
			named = append(named, i)
		}
	}
	return named
}

// identify returns whom the token stands for. It uses only the keys in rules.
func (t *token) identify(ctx context.Context, rules *fsm.Access, now time.Time) (*identity, error) {
	var refusal, noKeys error
	for _, i := range t.issuersIn(rules) {
		who, err := t.verify(ctx, i, now)
		switch {
		case err != nil:
		case t.provider != "":
			return who, nil
		case i.SignOn != nil: // a kept token would bring back sessions that an administrator has ended
			err = refusef("the issuer %s is for people, and takes no tokens. Run fencekv access login without one", i.Name)
		default:
			if p := rules.MappedPrincipal(i.Name, who.subject); p != nil {
				who.principal = p.Name
				return who, nil
			}
			err = Refusal(fmt.Sprintf("the subject %.512q of the issuer %s is mapped to no principal, or to a disabled one", who.subject, i.Name))
		}
		if errors.Is(err, ErrNoKeys) {
			noKeys = err
		} else if !errors.Is(err, errUnsigned) {
			refusal = err
		}
	}
	return nil, cmp.Or(refusal, noKeys, error(errUnsigned))
}

// verify checks the signature, the issuer, the audience and the time.
func (t *token) verify(ctx context.Context, i *fsm.Issuer, now time.Time) (*identity, error) {
	public, err := accessinput.ParseKeys(cmp.Or(i.Keys, i.Fetched))
	if err != nil {
		return nil, ErrNoKeys
	}
	keys := &signatureCheck{keys: oidc.StaticKeySet{PublicKeys: public}}
	now = now.Add(time.Millisecond) // a credential needs some time left
	_, err = oidc.NewVerifier(i.URL, keys, &oidc.Config{
		ClientID: i.Audience, SupportedSigningAlgs: []string{oidc.RS256, oidc.ES256, oidc.EdDSA},
		Now: func() time.Time { return now },
	}).Verify(ctx, t.text)
	// Package oidc ignores the case of names, so a custom claim "Sub" would replace "sub". t.claims has
	// only exact names.
	switch expires := t.claims.Expiry.Time(); {
	case !keys.passed:
		return nil, errUnsigned
	case !t.claims.Audience.Contains(i.Audience):
		return nil, Refusal(fmt.Sprintf("the token is not for the audience %q", i.Audience))
	case t.claims.Expiry == nil:
		return nil, Refusal("the token has no expiry")
	case expires.Before(now):
		return nil, Refusal("the token expired at " + expires.UTC().Format(time.RFC3339))
	case err != nil || t.claims.NotBefore.Time().After(now.Add(maxEarly)):
		return nil, Refusal("the token is not valid yet, or has malformed claims")
	default:
		return &identity{issuer: i, subject: t.claims.Subject, expires: expires}, nil
	}
}

// signatureCheck notes whether a signature was right. The errors of package oidc don't say.
type signatureCheck struct {
	keys   oidc.StaticKeySet
	passed bool
}

// VerifySignature implements oidc.KeySet.
func (c *signatureCheck) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	payload, err := c.keys.VerifySignature(ctx, token)
	c.passed = err == nil
	return payload, err
}
