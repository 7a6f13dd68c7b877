package keys

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// GetRollout says which consumers run the keys under a prefix.
func (h *Handlers) GetRollout(w http.ResponseWriter, c *call.Call) error {
	prefix, err := c.Resource()
	if err != nil {
		return err
	}
	if c.Query.Has("write") {
		return h.getWriteProgress(w, c, prefix)
	}
	if !strings.HasSuffix(prefix, "/") {
		return problem.Invalid("prefix", "must end in a slash")
	}
	stages, err := c.QueryFlag("stages")
	if err != nil {
		return err
	}
	state, read, limit, err := h.readRollouts(w, c)
	if err != nil {
		return err
	}
	q := h.CompleteQuery(c.Context(), state, c.Who, rollouts.Query{Prefix: prefix, Limit: limit, Stages: stages})
	status := statusOf(state, q)
	status.Advice = advice.ForStatus(status, statusReader(state, q))
	if stages {
		status.Stages.LeaderSteers = true
	}
	list := call.JsonList{Call: c}
	for _, consumer := range status.Consumers {
		if err := list.Add(consumer); err != nil {
			return err
		}
	}
	status.Consumers, status.Read = []wire.Consumer{}, read
	status.Unseen, status.MoreUnseen = h.Unseen.List(state, c.Who, prefix)
	if len(status.Causes)+len(status.Canaries)+len(status.Unseen) > 0 {
		if err := list.Reserve(list.Bytes + len(call.AppendJSON(nil, status))); err != nil {
			return err
		}
	}
	list.Send(w, status)
	return nil
}

func statusOf(state *fsm.State, q rollouts.Query) *wire.RolloutStatus {
	q.Hold = canaries.HoldIn(state)
	status := q.Status(state)
	canaries.AddToStatus(state, status, q.Now, q.MayRead)
	rollouts.AdviseReleased(status.Causes, status.Canaries)
	return status
}

// maxStatusesForAdvice limits the work for one response, however many rollouts are stuck.
const maxStatusesForAdvice = 20

// statusReader returns the statuses that the caller of q could ask for.
func statusReader(state *fsm.State, q rollouts.Query) advice.Reader {
	known := map[string]*wire.RolloutStatus{}
	return func(prefix string) *wire.RolloutStatus {
		if known[prefix] == nil && len(known) < maxStatusesForAdvice && q.MayRead(prefix) {
			q.Prefix, q.Limit, q.Stages = prefix, 1, false
			known[prefix] = statusOf(state, q)
		}
		return known[prefix]
	}
}

// getWriteProgress says which consumers have one write of a key, or of the keys under a prefix.
func (h *Handlers) getWriteProgress(w http.ResponseWriter, c *call.Call, name string) error {
	revision, _, err := c.QueryNumber("write")
	if err != nil {
		return err
	}
	if c.Query.Has("stages") {
		return problem.Invalid("write", "can't be combined with stages")
	}
	state, read, _, err := h.readRollouts(w, c)
	if err != nil {
		return err
	}
	if revision == 0 || revision > state.Revision() {
		return problem.Invalid("write", "must be a revision from 1 to that of the store, %d", state.Revision())
	}
	q := h.CompleteQuery(c.Context(), state, c.Who, rollouts.Query{Prefix: name})
	progress := q.WriteProgress(state, revision, func() []wire.Canary { return canaries.List(state, name, q.Now, q.MayRead) })
	progress.Read, progress.Advice = read, advice.ForWrite(name, progress)
	c.Ticket.EndBuilding()
	call.SendOK(w, progress)
	return nil
}

// CompleteQuery adds the rights of a principal, the time and the node's index to a query.
func (h *Handlers) CompleteQuery(ctx context.Context, state *fsm.State, who fsm.Who, q rollouts.Query) rollouts.Query {
	limit := q.MayRead
	q.MayRead = func(key string) bool { return (limit == nil || limit(key)) && state.Allows(who, fsm.RightRead, key) }
	q.Now, q.Index, q.Written = h.Access.Clock.Now(), &h.reports, writtenReports(ctx, h.Watches.Node)
	return q
}

// maxIndexedRevisions is how many events a node keeps. To find older ones costs more than a walk over the reports.
const maxIndexedRevisions = 16_384

type watchSource interface {
	Watch(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error)
}

// writtenReports finds the new reports in the recent changes of a node.
func writtenReports(ctx context.Context, changes watchSource) rollouts.Written {
	return func(after, upTo uint64) (keys []string, known bool) {
		if upTo == after {
			return nil, true
		}
		if upTo-after > maxIndexedRevisions {
			return nil, false
		}
		watcher, err := changes.Watch(ctx, wire.RolloutPrefix, after)
		if err != nil {
			return nil, false
		}
		defer watcher.Close()
		events, delivered, err := watcher.NewEvents()
		for _, event := range events {
			for _, change := range event.Changes {
				keys = append(keys, change.Key)
			}
		}
		return keys, err == nil && delivered >= upTo
	}
}

// ListRollouts returns the latest rollout of each prefix that the caller may read, and how its consumers are doing.
func (h *Handlers) ListRollouts(w http.ResponseWriter, c *call.Call) error {
	state, read, limit, err := h.readRollouts(w, c)
	if err != nil {
		return err
	}
	q := h.CompleteQuery(c.Context(), state, c.Who, rollouts.Query{})
	latest := map[string]*wire.Rollout{}
	var stuck, others []*wire.Rollout
	for r := range rollouts.All(state, q.Now, q.MayRead) {
		latest[r.Prefix] = r
		if r.Phase == wire.PhaseStuck {
			stuck = append(stuck, r)
		} else {
			others = append(others, r)
		}
	}
	all, list := slices.Concat(stuck, others), call.JsonList{Call: c}
	for _, r := range all[:min(limit, len(all))] {
		if err := list.Add(r); err != nil {
			return err
		}
	}
	page := &wire.Rollouts{Rollouts: []wire.Rollout{}, More: int64(len(all) - list.Items), Read: read}
	trees, causes := rollouts.Trees(state, q.Now, q.MayRead)
	page.Causes = causes
	page.Unseen, page.MoreUnseen = h.Unseen.List(state, c.Who, "")
	trees, count := canaries.AddToTrees(state, trees, limit, q.Now, q.MayRead)
	page.Trees, page.MoreTrees = trees, int64(count-len(trees))
	rollouts.AdviseReleased(page.Causes, canaries.OfTrees(page.Trees)...)
	advice.AddToList(page, latest, statusReader(state, q))
	if err := list.Reserve(list.Bytes + len(call.AppendJSON(nil, page))); err != nil {
		return err
	}
	list.Send(w, page)
	return nil
}

// readRollouts returns the state and the limit for both routes. They count as long lists, because they
// may walk over all reports.
func (h *Handlers) readRollouts(w http.ResponseWriter, c *call.Call) (state *fsm.State, read wire.Read, limit int, err error) {
	if limit, err = c.QueryLimit(); err != nil {
		return nil, read, 0, err
	}
	if state, read, err = h.States.Read(w, c); err != nil {
		return nil, read, 0, err
	}
	return state, read, limit, c.StartBuilding()
}
