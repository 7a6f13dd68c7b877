package httpapi

//go:generate go run ../test/tools/generate ..

import (
	"net/http"
	"strings"
	"time"

	"github.com/gorilla/mux"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// route is a path with its methods. Routes are declared in openapi/openapi.yaml.
type route struct {
	path      string // up to its argument
	argument  string // a pattern for the rest; empty if the path has none
	endpoints []endpoint
}

// The patterns of arguments.
const (
	anySegments = "{arg:.*}"
	oneSegment  = "{arg:[^/]*}"
)

// matches reports whether a request is for r. Given the pattern, mux would run a regular expression twice
// and fill a map, see BenchmarkPlainPut.
func (r route) matches(request *http.Request, _ *mux.RouteMatch) bool {
	argument, found := strings.CutPrefix(request.URL.EscapedPath(), r.path)
	switch r.argument {
	case anySegments:
		return found
	case oneSegment:
		return found && !strings.Contains(argument, "/")
	}
	return found && argument == ""
}

// endpoint is one method of a route, with the query parameters and protocol headers that it
// accepts. Any others are refused. If a precondition were silently ignored, its caller would
// rely on it.
type endpoint struct {
	method  string
	traits  call.Traits
	params  []string
	lists   []string // the params that may be repeated
	headers []string // of protocolHeaders
	needs   needs    // of the caller
	serve   call.Handler
}

// router returns the router for routes.
//
// Paths are matched as they were sent. If mux cleaned them, it would answer PUT /v1/kv/a//b
// with a redirect, and clients lose the write when they follow it (gorilla/mux #142). The
// part after the route is decoded only once it has been cut out.
func (h *Handler) router(routes []route) *mux.Router {
	h.paths = make(map[*mux.Route]*routePath)
	m := mux.NewRouter().SkipClean(true).UseEncodedPath()
	for _, r := range routes {
		h.addRoute(m, r)
	}
	return m
}

// addRoute serves the endpoints of r. HEAD is answered like GET, without the body. Other
// methods get a 405. That includes OPTIONS, which browsers send to ask whether another site
// may use the API.
func (h *Handler) addRoute(m *mux.Router, r route) {
	var allow []string
	var early call.Traits
	for _, e := range r.endpoints {
		h.links.addRoute(r.path, e)
		early |= e.traits & call.BeforeRouting
		allow = append(allow, e.method)
		if e.method == http.MethodGet {
			allow = append(allow, http.MethodHead)
		}
	}
	h.paths[m.Name(r.path+r.argument).MatcherFunc(r.matches)] = &routePath{route: r.path, endpoints: r.endpoints, allow: strings.Join(allow, ", ")}
	if early != call.Ordinary {
		h.early = append(h.early, earlyRoute{r.path, r.argument != "", early})
	}
}

// earlyRoute is a route with some of the traits BeforeRouting.
type earlyRoute struct {
	route  string
	hasArg bool
	traits call.Traits
}

// earlyTraits returns those of the traits BeforeRouting that a path has. It costs less than routing.
func (h *Handler) earlyTraits(path string) call.Traits {
	for _, e := range h.early {
		if path == e.route || e.hasArg && strings.HasPrefix(path, e.route) {
			return e.traits
		}
	}
	return call.Ordinary
}

// routePath is what the node serves at one path.
type routePath struct {
	route     string // the path up to its argument
	endpoints []endpoint
	allow     string // their methods, for the header Allow
}

// noVariables saves mux a new map for each request. It stays empty, because no route has a pattern for mux to fill in.
var noVariables = map[string]string{}

// findEndpoint returns the endpoint that serves c, and tells c its route.
func (h *Handler) findEndpoint(w http.ResponseWriter, c *call.Call) (*endpoint, error) {
	match := mux.RouteMatch{Vars: noVariables}
	if !h.routes.Match(c.Request, &match) {
		return nil, problem.New(wire.CodeRouteNotFound)
	}
	path := h.paths[match.Route]
	for i := range path.endpoints {
		if e := &path.endpoints[i]; c.Method == e.method || c.Method == http.MethodHead && e.method == http.MethodGet {
			c.Route, c.Traits, c.Accepted = path.route, e.traits, e.headers
			return e, nil
		}
	}
	w.Header().Set("Allow", path.allow)
	return nil, problem.New(wire.CodeMethodNotAllowed)
}

// serve checks what all endpoints have in common, and calls the handler of e.
func (h *Handler) serve(w http.ResponseWriter, c *call.Call, e *endpoint) {
	start := time.Now()
	err := c.Parse(w, e.params, e.lists, strings.TrimPrefix(c.URL.EscapedPath(), c.Route))
	if err == nil {
		c.Needs, err = e.needs(c)
	}
	if err == nil {
		err = h.access.AwaitAdmission(c)
	}
	if err == nil {
		err = h.answers.Store.Check(w, c)
	}
	if err == nil {
		err = e.serve(h.answers.Reads.Follow(w, c), c)
	}
	if err != nil && c.Is(call.TakesReports) {
		h.unseen.NoteRefusal(w, c, err)
	}
	h.answers.EndCall(w, c, e.method, start, err)
}
