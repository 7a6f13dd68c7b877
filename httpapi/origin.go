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

// checkOrigin refuses requests that a browser sends for a page of another site. The page could
// write, read the answer, or learn something from how long it took, and the browser would add the
// user's client certificate. Only browsers set these headers. Without TLS they leave out those that
// begin with Sec-Fetch, but every write still has an Origin.
func checkOrigin(r *http.Request) error {
	foreign := false
	for _, origin := range r.Header["Origin"] {
		foreign = foreign || !isOwnOrigin(r, origin)
	}
	for _, site := range r.Header["Sec-Fetch-Site"] {
		foreign = foreign || site != "same-origin" && site != "none"
	}
	if foreign && !isLinkToPage(r) || loadsDataAsCode(r) {
		return refuse(wire.CodeForbidden)
	}
	return nil
}

// isOwnOrigin reports whether origin is that of a page from this node. A page with TLS may reach a
// node without it through a proxy. The reverse is refused, because anybody could forge that page.
func isOwnOrigin(r *http.Request, origin string) bool {
	return origin == "https://"+r.Host || r.TLS == nil && origin == "http://"+r.Host
}

// isLinkToPage reports whether somebody follows a link to the console, or to a page about an error
// code. That works from anywhere, because the site with the link can't see the page.
func isLinkToPage(r *http.Request) bool {
	link := !mutates(r.Method) && r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
	return link && (strings.HasPrefix(r.URL.Path+"/", routeConsole) || strings.HasPrefix(r.URL.Path, wire.RouteProblems))
}

// loadsDataAsCode reports whether a browser wants to run an answer of the API. Stored values have
// the same origin as the console, so the console's policy alone would allow that.
func loadsDataAsCode(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Dest") {
	case "script", "style", "worker", "sharedworker", "serviceworker":
		return !strings.HasPrefix(r.URL.Path, routeConsole)
	}
	return false
}
