package accessinput

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ParseIssuer returns i as the store keeps it, and the result of CheckIssuer.
func ParseIssuer(i *wire.Issuer) (fsm.Issuer, error) {
	issuer := fsm.Issuer{Name: i.Name, URL: i.URL, Audience: i.Audience, CA: i.CA, Keys: i.Keys, MaxTTLMs: i.MaxTTLMs}
	for _, m := range i.Mappings {
		issuer.Mappings = append(issuer.Mappings, fsm.Mapping(m))
	}
	slices.SortFunc(issuer.Mappings, func(a, b fsm.Mapping) int { return strings.Compare(a.Subject, b.Subject) })
	issuer.SignOn = (*fsm.SignOn)(i.SignOn)
	for _, m := range i.Groups {
		issuer.Groups = append(issuer.Groups, fsm.GroupMapping(m))
	}
	slices.SortFunc(issuer.Groups, fsm.GroupMapping.Compare)
	return issuer, CheckIssuer(&issuer)
}

// CheckIssuer returns an *fsm.InvalidError if no token could ever be checked with these settings.
func CheckIssuer(i *fsm.Issuer) error {
	invalid := func(field string, err error) error {
		return &fsm.InvalidError{Field: field, Problem: fmt.Sprintf("of %.64q %v", i.Name, err)}
	}
	if field, err := checkSignOn(i); err != nil {
		return invalid(field, err)
	}
	if i.Keys != "" {
		if i.CA != "" {
			return invalid("ca", errors.New("is of no use, because its keys are given and not fetched"))
		}
		if _, err := ParseKeys(i.Keys); err != nil {
			return invalid("keys", err)
		}
		return nil
	}
	if _, err := ParseIssuerURL(i.URL); err != nil {
		return invalid("url", err)
	}
	if _, err := ParseCA(i.CA); err != nil {
		return invalid("ca", err)
	}
	return nil
}

// CheckKeepsSignOn refuses to turn an issuer for people into one for workloads. Clients before 0.6.0 would do
// that by accident, because they write an issuer back without the fields that they don't know.
func CheckKeepsSignOn(next *fsm.Issuer, wasForPeople bool) *fsm.InvalidError {
	if !wasForPeople || next.SignOn != nil {
		return nil
	}
	return &fsm.InvalidError{
		Field:   "signOn",
		Problem: fmt.Sprintf("is missing, but %s is an issuer for people. Send it with fencekv 0.6.0 or later, or remove the issuer first", next.Name),
	}
}

// ParseIssuerURL accepts the addresses from which a node may fetch keys.
func ParseIssuerURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || !wire.IsPrivate(u) || u.Host == "" || u.User != nil || strings.ContainsAny(text, "?#") {
		return nil, errors.New("must be an https:// URL without a user or a query, unless you give its keys")
	}
	return u, nil
}

// checkSignOn returns the field of an issuer with which nobody could sign in, and why.
func checkSignOn(i *fsm.Issuer) (field string, err error) {
	if i.SignOn == nil {
		return "", nil
	}
	if i.Keys != "" {
		return "keys", errors.New("can't be given, because nodes must reach the provider for each sign-in anyway")
	}
	for _, address := range i.SignOn.ReturnURLs {
		if !isConsoleURL(address) {
			return "returnUrls", fmt.Errorf("must be addresses of the console as a browser shows them, such as https://kv.example/ui/, not %.200q. Only loopback may use http://", address)
		}
	}
	return "", nil
}

func isConsoleURL(address string) bool {
	u, err := ParseIssuerURL(address)
	if err != nil {
		return false
	}
	usualPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return address == u.Scheme+"://"+strings.TrimSuffix(strings.ToLower(u.Host), usualPort)+"/ui/"
}
