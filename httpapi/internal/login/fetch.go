package login

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

// Limits of a fetch.
const (
	fetchTimeout = 5 * time.Second // for both documents
	maxDocument  = 256 << 10       // bytes
	maxRedirects = 3
)

// TryFetch returns why this node can't fetch the keys of an issuer, or nil. It stores nothing, and a
// failure delays no login.
func TryFetch(ctx context.Context, i *fsm.Issuer) error {
	if i.Keys != "" {
		return nil
	}
	_, err := fetchKeys(ctx, i)
	return err
}

// discovery is an issuer's document for OpenID Connect Discovery.
type discovery struct {
	Issuer string `json:"issuer"`
	Keys   string `json:"jwks_uri"`

	signOnEndpoints `json:"-"`
	client          *http.Client // for all these addresses
}

// signOnEndpoints is the part of a discovery document that only sign-on needs.
type signOnEndpoints struct {
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	UserInfo      string   `json:"userinfo_endpoint"`
	AuthMethods   []string `json:"token_endpoint_auth_methods_supported"`
	NamesItself   bool     `json:"authorization_response_iss_parameter_supported"`
}

// discover fetches and checks a discovery document. Package oidc would read one of any size.
func discover(ctx context.Context, i *fsm.Issuer) (*discovery, error) {
	issuer, err := accessinput.ParseIssuerURL(i.URL)
	if err != nil {
		return nil, fmt.Errorf("the URL %w", err)
	}
	roots, err := accessinput.ParseCA(i.CA)
	if err != nil {
		return nil, fmt.Errorf("the CA %w", err)
	}
	d := &discovery{client: &http.Client{Timeout: fetchTimeout, CheckRedirect: checkRedirect, Transport: &http.Transport{
		Proxy: envproxy.Choose, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10,
	}}}
	text, err := get(ctx, d.client, strings.TrimSuffix(i.URL, "/")+"/.well-known/openid-configuration")
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(text, d) != nil || d.Issuer != i.URL {
		return nil, fmt.Errorf("the discovery document is for the issuer %.200q. The registered URL must be exactly that", d.Issuer)
	}
	// Kubernetes and others keep their keys on another host, which then has to prove its name.
	check := func(what, address string) error {
		if at, err := url.Parse(address); err != nil || at.Scheme != "https" && !sameOrigin(at, issuer) {
			return fmt.Errorf("the discovery document names %s at %.200q, which is no https:// URL", what, address)
		}
		return nil
	}
	if err := check("the keys", d.Keys); err != nil || i.SignOn == nil {
		return d, err
	}
	if err := json.Unmarshal(text, &d.signOnEndpoints); err != nil {
		return nil, fmt.Errorf("the discovery document is malformed: %w", err)
	}
	return d, cmp.Or(check("the sign-in page", d.Authorization), check("the tokens", d.Token), check("the user info", cmp.Or(d.UserInfo, i.URL)))
}

// fetchKeys returns the current keys of an issuer in PEM.
func fetchKeys(ctx context.Context, i *fsm.Issuer) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	d, err := discover(ctx, i)
	if err != nil {
		return "", err
	}
	text, err := get(ctx, d.client, d.Keys)
	if err != nil {
		return "", err
	}
	keys, err := accessinput.ParseKeys(string(text))
	if err != nil {
		return "", fmt.Errorf("the keys %w", err)
	}
	return accessinput.FormatKeys(keys)
}

func checkRedirect(next *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects || !sameOrigin(next.URL, via[0].URL) {
		return fmt.Errorf("only %d redirects are followed, and only to the same server", maxRedirects)
	}
	return nil
}

func sameOrigin(a, b *url.URL) bool { return a.Scheme == b.Scheme && a.Host == b.Host }

func get(ctx context.Context, client *http.Client, address string) ([]byte, error) {
	var route envproxy.Route
	request, err := http.NewRequestWithContext(route.Track(ctx), http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, route.Explain(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%.200q responds with status %d", address, response.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxDocument+1))
	if err == nil && len(text) > maxDocument {
		err = fmt.Errorf("%.200q has more than %d bytes", address, maxDocument)
	}
	return text, err
}
