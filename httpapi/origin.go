package httpapi

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// hostCheck refuses requests for a host name that is not an address of this cluster.
//
// A website can make its own name resolve to a node (DNS rebinding, as in etcd #9353). To
// the browser, the node is then part of that site, so the site could use a node that trusts
// its network.
type hostCheck struct {
	advertised string   // host of the node's own URL
	allowed    []string // Config.Hosts
	voterURLs  func() []string
}

func (c hostCheck) check(r *http.Request) error {
	if r.URL.Path == wire.RouteHealth || r.URL.Path == wire.RouteReady {
		return nil // load balancers use any address, and these answers say nothing of value
	}
	if forwardedBy(r) != "" {
		return nil // that node has checked it
	}
	host := hostOnly(r.Host)
	if host == "localhost" || host == c.advertised {
		return nil
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsLoopback() {
		return nil
	}
	for _, allowed := range c.allowed {
		if hostOnly(allowed) == host {
			return nil
		}
	}
	for _, address := range c.voterURLs() {
		if hostOfURL(address) == host {
			return nil
		}
	}
	return refuse(wire.CodeWrongHost)
}

// hostOfURL returns the host in a URL, normalized by hostOnly.
func hostOfURL(address string) string {
	u, err := wire.ParseEndpoint(address)
	if err != nil {
		return ""
	}
	return hostOnly(u.Host)
}

// hostOnly removes the port from a Host header, and normalizes the host for comparison.
func hostOnly(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// checkOrigin refuses requests that a browser sends for a page of another site. The page
// could write, read the answer, or learn something from how long it took. Only browsers set
// these headers. Links to the pages about error codes work from anywhere, because the site
// with the link can't see the page.
func checkOrigin(r *http.Request) error {
	foreign := len(r.Header["Origin"]) > 0
	for _, site := range r.Header["Sec-Fetch-Site"] {
		foreign = foreign || site != "same-origin" && site != "none"
	}
	link := !mutates(r.Method) && r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
	if foreign && !(link && strings.HasPrefix(r.URL.Path, wire.RouteProblems)) {
		return refuse(wire.CodeForbidden)
	}
	return nil
}
