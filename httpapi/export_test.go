package httpapi

import (
	"slices"
	"strings"

	"github.com/gorilla/mux"
)

// Watchers returns the number of watches and long polls.
func (h *Handler) Watchers() int { return int(h.gate.Usage().Watchers) }

// Routes returns the templates of all paths that h serves.
func (h *Handler) Routes() (paths []string) {
	h.routes.Walk(func(r *mux.Route, _ *mux.Router, _ []*mux.Route) error {
		path, err := r.GetPathTemplate()
		paths = append(paths, path)
		return err
	})
	return paths
}

// Endpoints returns the sorted query parameters and headers of each endpoint, by names like "GET /v1/kv/*".
func (h *Handler) Endpoints() map[string][]string {
	all := map[string][]string{}
	h.routes.Walk(func(r *mux.Route, _ *mux.Router, _ []*mux.Route) error {
		path, err := r.GetPathTemplate()
		if route, _, ok := strings.Cut(path, "{"); ok {
			path = route + "*"
		}
		for _, e := range h.paths[r].endpoints {
			var inputs []string
			for _, name := range e.params {
				inputs = append(inputs, "query "+name)
			}
			for _, name := range e.headers {
				inputs = append(inputs, "header "+name)
			}
			slices.Sort(inputs)
			all[e.method+" "+path] = inputs
		}
		return err
	})
	return all
}

// CaughtUp reports whether the node has had the newest state since its handler was made.
func (h *Handler) CaughtUp() bool { return !h.access.HasJustStarted() }

// Requests returns the number of requests that are being handled.
func (h *Handler) Requests() int { return int(h.gate.Usage().Requests) }
