package login

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

// Limits of a fetch.
const (
	fetchTimeout = 5 * time.Second // for both documents
	maxDocument  = 256 << 10       // bytes
	maxRedirects = 3
)

func parseIssuerURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || !wire.IsPrivate(u) || u.Host == "" || u.User != nil || strings.ContainsAny(text, "?#") {
		return nil, errors.New("must be an https:// URL without a user or a query, unless you give its keys")
	}
	return u, nil
}

// TryFetch returns why this node can't fetch the keys of an issuer, or nil. It stores nothing, and a
// failure delays no login.
func TryFetch(ctx context.Context, i *fsm.Issuer) error {
	if i.Keys != "" {
		return nil
	}
	_, err := fetchKeys(ctx, i)
	return err
}

// fetchKeys returns the current keys of an issuer in PEM. It follows OpenID Connect Discovery. The
// functions of package oidc for that would read documents of any size.
func fetchKeys(ctx context.Context, i *fsm.Issuer) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	issuer, err := parseIssuerURL(i.URL)
	if err != nil {
		return "", fmt.Errorf("the URL %w", err)
	}
	roots, err := parseCA(i.CA)
	if err != nil {
		return "", fmt.Errorf("the CA %w", err)
	}
	client := &http.Client{CheckRedirect: checkRedirect, Transport: &http.Transport{
		Proxy: envproxy.Choose, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10,
	}}
	text, err := get(ctx, client, strings.TrimSuffix(i.URL, "/")+"/.well-known/openid-configuration")
	if err != nil {
		return "", err
	}
	var discovery struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if json.Unmarshal(text, &discovery) != nil || discovery.Issuer != i.URL {
		return "", fmt.Errorf("the discovery document is for the issuer %.200q. The registered URL must be exactly that", discovery.Issuer)
	}
	// Kubernetes and others keep their keys on another host, which then has to prove its name.
	if at, err := url.Parse(discovery.Keys); err != nil || at.Scheme != "https" && !sameOrigin(at, issuer) {
		return "", fmt.Errorf("the discovery document names the keys at %.200q, which is no https:// URL", discovery.Keys)
	}
	if text, err = get(ctx, client, discovery.Keys); err != nil {
		return "", err
	}
	keys, err := parseKeys(string(text))
	if err != nil {
		return "", fmt.Errorf("the keys %w", err)
	}
	return formatKeys(keys)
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
