package locks

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxRefusals limits the refusals shown with one lock.
const maxRefusals = 20

// GetLock describes the lock of one resource, with its queue and its latest refusals.
func (h *Handlers) GetLock(w http.ResponseWriter, c *call.Call) error {
	resource, err := c.Resource()
	if err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	waiters := waitersOf(state, resource)
	if !state.NeedsToken(resource) && len(waiters) == 0 {
		return &problem.Problem{
			Code: wire.CodeLockNotFound, Detail: "no lock covers " + strconv.Quote(resource) + ", and none did recently",
			Facts: wire.Facts{Resource: resource, Revision: state.Revision(), ClockMs: state.ClockMs()},
		}
	}
	detail := &wire.LockDetail{
		Lock: lockOf(state, resource), Tokens: []wire.IssuedToken{}, Points: []wire.Point{}, Waiters: waiters,
		Refusals: refusalsOf(state, resource, c.Who), Read: read,
	}
	if fence := state.Fence(resource); fence != nil {
		for _, p := range fence.Points {
			detail.Points = append(detail.Points, wire.Point{Point: p.Name, Token: p.Token, Revision: p.Revision, At: wire.FormatTime(p.WallMs)})
		}
		for _, i := range fence.Tokens {
			detail.Tokens = append(detail.Tokens, wire.IssuedToken{Token: i.Token, Holder: i.Holder, Retired: i.Released})
		}
	}
	call.SendOK(w, detail)
	return nil
}

// GetFenced tells a writer whether a key needs a token. Trying a write would tell it the same, but
// would leave a refusal in the evidence and the metrics.
func (h *Handlers) GetFenced(w http.ResponseWriter, c *call.Call) error {
	if _, err := c.Key(); err != nil {
		return err
	}
	return h.GetFencedResource(w, c)
}

// GetFencedResource is GetFenced for a key or a prefix. Whoever manages access needs it to tell which
// rights a write takes.
func (h *Handlers) GetFencedResource(w http.ResponseWriter, c *call.Call) error {
	key, err := c.Resource()
	if err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	call.SendOK(w, &wire.Fenced{Fenced: state.NeedsToken(key), Required: state.RequiresToken(key), Read: read})
	return nil
}

// ListLocks returns a page of the locks that are held under a prefix. With ?all it also
// returns the other resources that refuse writes without a token.
func (h *Handlers) ListLocks(w http.ResponseWriter, c *call.Call) error {
	prefix, after, limit, err := c.QueryPage()
	if err != nil {
		return err
	}
	all, err := c.QueryFlag("all")
	if err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	resources := lockedResources(state, prefix, after, limit+1) // one more, to know whether there is a next page
	if all {
		resources = fencedResources(state, prefix, after, limit+1)
	}
	page := wire.Locks{Locks: []wire.Lock{}, Read: read}
	list := call.JsonList{Call: c}
	for i, resource := range resources {
		if i == limit {
			page.Next = resources[i-1]
			break
		}
		if err := list.Add(lockOf(state, resource)); err != nil {
			return err
		}
	}
	list.Send(w, &page)
	return nil
}

// lockedResources returns the resources whose lock is held, in order.
func lockedResources(state *fsm.State, prefix, after string, most int) (resources []string) {
	for f := range state.Locks(prefix, after) {
		if len(resources) == most {
			break
		}
		resources = append(resources, f.Resource)
	}
	return resources
}

// fencedResources returns the resources that refuse writes without a token, in order. It may
// return more than most.
func fencedResources(state *fsm.State, prefix, after string, most int) (resources []string) {
	for resource := range state.Required(prefix, after) {
		if len(resources) == most {
			break
		}
		resources = append(resources, resource)
	}
	required := len(resources)
	for f := range state.Fences(prefix, after) {
		if len(resources)-required == most {
			break
		}
		resources = append(resources, f.Resource)
	}
	slices.Sort(resources)
	return slices.Compact(resources)
}

func lockOf(state *fsm.State, resource string) wire.Lock {
	enforced, by := state.Enforced(resource)
	lock := wire.Lock{
		Resource: resource, MaxToken: enforced, EnforcedBy: view.Enforcement(by),
		Required: state.IsRequired(resource), Waiting: int(state.QueueLength(resource)),
	}
	f := state.Fence(resource)
	if f == nil {
		return lock
	}
	lock.Issued = f.Issued
	if l := f.Lock; l != nil {
		lock.Held, lock.Holder, lock.Token, lock.Fence = true, l.Holder, l.Token, l.Mode.String()
		lock.TTLMs, lock.RemainingMs, lock.GrantedAt = l.TTLMs, view.RemainingMs(state, l.DeadlineMs), wire.FormatTime(l.WallMs)
	}
	if k := state.LeaseKeyOf(f); k != nil {
		lock.Key = k.Key
	}
	return lock
}

func waitersOf(state *fsm.State, resource string) []wire.Waiter {
	waiters := []wire.Waiter{}
	for w := range state.Queue(resource) {
		if len(waiters) == wire.MaxPage {
			break
		}
		waiters = append(waiters, wire.Waiter{
			Holder: w.Holder, TTLMs: w.TTLMs,
			RemainingMs: view.RemainingMs(state, w.DeadlineMs), Fence: w.Mode.String(), Node: w.Node,
		})
	}
	return waiters
}

// refusalsOf returns the latest refusals about resource, newest first.
func refusalsOf(state *fsm.State, resource string, who fsm.Who) []wire.Decision {
	refusals := []wire.Decision{}
	for e := range state.Events(0) {
		if e.Decision.Outcome != fsm.OutcomeRefused || !isAbout(e.Decision, resource) {
			continue
		}
		if len(refusals) == maxRefusals {
			refusals = refusals[1:]
		}
		refusals = append(refusals, decisionOf(e, state, who))
	}
	slices.Reverse(refusals)
	return refusals
}
