package httpapi

import (
	"net/http/httptest"
	"slices"

	"github.com/gorilla/mux"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Watchers returns the number of watches and long polls.
func (h *Handler) Watchers() int { return int(h.gate.Usage().Watchers) }

// Routes returns the templates of all paths that h serves.
func (h *Handler) Routes() (paths []string) {
	h.routes.Walk(func(r *mux.Route, _ *mux.Router, _ []*mux.Route) error {
		paths = append(paths, r.GetName())
		return nil
	})
	return paths
}

// CaughtUp reports whether the node has had the newest state since its handler was made.
func (h *Handler) CaughtUp() bool { return !h.access.HasJustStarted() }

// Requests returns the number of requests that are being handled.
func (h *Handler) Requests() int { return int(h.gate.Usage().Requests) }

// Endpoint is what the description of the API declares about one method of a route.
type Endpoint struct {
	Name                          string // method and route
	ReturnsValues, TakesRequestID bool
}

func describe(route string, e *endpoint) Endpoint {
	return Endpoint{e.method + " " + route, e.traits&call.ReturnsValues != 0, slices.Contains(e.headers, wire.HeaderIdempotencyKey)}
}

// Endpoints returns all that h serves.
func (h *Handler) Endpoints() (all []Endpoint) {
	for _, path := range h.paths {
		for _, e := range path.endpoints {
			all = append(all, describe(path.route, &e))
		}
	}
	return all
}

// EndpointOf returns the endpoint that serves a request.
func (h *Handler) EndpointOf(method, target string) (Endpoint, error) {
	c := &call.Call{Request: httptest.NewRequest(method, target, nil)}
	e, err := h.findEndpoint(httptest.NewRecorder(), c)
	if err != nil {
		return Endpoint{}, err
	}
	return describe(c.Route, e), nil
}
