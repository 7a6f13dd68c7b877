package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/rollouts"
)

// getRollout says which consumers run the keys under a prefix.
func (h *Handler) getRollout(w http.ResponseWriter, c *call) error {
	prefix, err := c.resource()
	if err != nil {
		return err
	}
	if !strings.HasSuffix(prefix, "/") {
		return invalid("prefix", "must end in a slash")
	}
	state, read, limit, err := h.readRollouts(w, c)
	if err != nil {
		return err
	}
	status := rollouts.Status(state, prefix, func(key string) bool { return state.Allows(c.who, fsm.RightRead, key) })
	list := jsonList{call: c}
	for _, consumer := range status.Consumers[:min(limit, len(status.Consumers))] {
		if err := list.add(consumer); err != nil {
			return err
		}
	}
	status.Consumers, status.Read = []wire.Consumer{}, read
	list.send(w, status)
	return nil
}

// listRollouts returns the latest rollout of each prefix that the caller may read.
func (h *Handler) listRollouts(w http.ResponseWriter, c *call) error {
	state, read, limit, err := h.readRollouts(w, c)
	if err != nil {
		return err
	}
	mayRead := func(key string) bool { return state.Allows(c.who, fsm.RightRead, key) }
	var stuck, others []*wire.Rollout
	for r := range rollouts.All(state, mayRead) {
		if !mayRead(rollouts.RecordKey(r.Prefix)) {
			r.Failure = ""
		}
		if r.Phase == wire.PhaseStuck {
			stuck = append(stuck, r)
		} else {
			others = append(others, r)
		}
	}
	all, list := slices.Concat(stuck, others), jsonList{call: c}
	for _, r := range all[:min(limit, len(all))] {
		if err := list.add(r); err != nil {
			return err
		}
	}
	list.send(w, &wire.Rollouts{Rollouts: []wire.Rollout{}, More: int64(len(all) - list.items), Read: read})
	return nil
}

// readRollouts returns the state and the limit for both routes. They count as long lists, because they
// walk over all reports.
func (h *Handler) readRollouts(w http.ResponseWriter, c *call) (state *fsm.State, read wire.Read, limit int, err error) {
	if limit, err = c.queryLimit(); err != nil {
		return nil, read, 0, err
	}
	if state, read, err = h.states.read(w, c); err != nil {
		return nil, read, 0, err
	}
	return state, read, limit, c.startBuilding()
}
