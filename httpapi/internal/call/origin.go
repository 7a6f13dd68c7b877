package call

import (
	"net/http"

	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// checkOrigin refuses requests that a browser sends for a page of another site. The page could
// write, read the answer, or learn something from how long it took, and the browser would add the
// user's client certificate. Only browsers set these headers. Without TLS they leave out those that
// begin with Sec-Fetch, but every write still has an Origin.
func checkOrigin(r *Call) error {
	foreign := false
	for _, origin := range r.Header["Origin"] {
		foreign = foreign || !isOwnOrigin(r.Request, origin)
	}
	for _, site := range r.Header["Sec-Fetch-Site"] {
		foreign = foreign || site != "same-origin" && site != "none"
	}
	if foreign && !isLinkToPage(r) || loadsDataAsCode(r) {
		return problem.New(wire.CodeForbidden)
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
func isLinkToPage(r *Call) bool {
	link := !Mutates(r.Method) && r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
	return link && r.Is(Page)
}

// loadsDataAsCode reports whether a browser wants to run an answer of the API. Stored values have
// the same origin as the console, so the console's policy alone would allow that.
func loadsDataAsCode(r *Call) bool {
	switch r.Header.Get("Sec-Fetch-Dest") {
	case "script", "style", "worker", "sharedworker", "serviceworker":
		return !r.Is(ConsoleCode)
	}
	return false
}
