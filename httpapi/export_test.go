package httpapi

import "github.com/gorilla/mux"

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

// CaughtUp reports whether the node has had the newest state since its handler was made.
func (h *Handler) CaughtUp() bool { return !h.access.HasJustStarted() }

// Requests returns the number of requests that are being handled.
func (h *Handler) Requests() int { return int(h.gate.Usage().Requests) }
