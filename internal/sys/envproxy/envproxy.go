// Package envproxy chooses the proxy that HTTPS_PROXY, HTTP_PROXY and NO_PROXY name, and names it in
// the errors that it may have caused. Package net/http reports a proxy's refusal as a bare "Forbidden".
//
// Make Choose the Proxy of a transport, send a request with the context from Route.Track, and pass
// its error through Route.Explain.
package envproxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
)

// Error is the failure of a request that went to a proxy.
type Error struct {
	Proxy string // its URL, without user and password
	Host  string // where the request should have gone
	Err   error
}

func (e *Error) Error() string { return e.Through(e.Err.Error()) + ". " + e.Advice() }

func (e *Error) Unwrap() error { return e.Err }

// Through adds the proxy to a description of Err.
func (e *Error) Through(reason string) string {
	return fmt.Sprintf("%s, through the proxy %s", reason, e.Proxy)
}

// Advice says how to do without the proxy.
func (e *Error) Advice() string {
	return fmt.Sprintf("To connect directly, add %s to NO_PROXY", e.Host)
}

// Route knows whether a request went to a proxy. The zero value is ready to use.
type Route struct {
	hop       atomic.Pointer[hop] // nil without a proxy
	connected atomic.Bool
}

type hop struct{ proxy, target *url.URL }

type routeKey struct{}

// Track returns the context for a request whose route r records.
func (r *Route) Track(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(context.WithValue(ctx, routeKey{}, r), &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { r.connected.Store(true) },
	})
}

// Choose is http.ProxyFromEnvironment. It records its choice if the request is tracked.
func Choose(request *http.Request) (*url.URL, error) {
	proxy, err := http.ProxyFromEnvironment(request)
	if r, tracked := request.Context().Value(routeKey{}).(*Route); tracked && proxy != nil {
		r.connected.Store(false) // a redirect uses the same context
		r.hop.Store(&hop{proxy, request.URL})
	}
	return proxy, err
}

// Explain wraps err in an *Error if a proxy may have caused it. Once a tunnel for HTTPS is open, the
// proxy is no suspect any more.
func (r *Route) Explain(err error) error {
	h := r.hop.Load()
	if h == nil || err == nil || errors.Is(err, context.Canceled) || h.target.Scheme == "https" && r.connected.Load() {
		return err
	}
	return &Error{Proxy: withoutSecrets(h.proxy), Host: h.target.Hostname(), Err: err}
}

// ExplainResponse is Explain for an error about a response that the intended server can't have sent.
func ExplainResponse(response *http.Response, err error) error {
	if response.Request != nil {
		if r, tracked := response.Request.Context().Value(routeKey{}).(*Route); tracked {
			return r.Explain(err)
		}
	}
	return err
}

// withoutSecrets also drops the user, which is a token for some proxies.
func withoutSecrets(proxy *url.URL) string {
	if strings.Contains(proxy.Path+proxy.RawQuery+proxy.Fragment, "@") { // a / in the password has cut the URL short
		return "with a malformed URL"
	}
	return proxy.Scheme + "://" + proxy.Host
}
