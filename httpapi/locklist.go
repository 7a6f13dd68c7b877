package httpapi

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxRefusals limits the refusals shown with one lock.
const maxRefusals = 20

// lockReader answers questions about locks.
type lockReader struct{ states stateReader }

// getLock describes the lock of one resource, with its queue and its latest refusals.
func (r lockReader) getLock(w http.ResponseWriter, c *call) error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	state, read, err := r.states.read(w, c)
	if err != nil {
		return err
	}
	waiters := waitersOf(state, resource)
	if !state.NeedsToken(resource) && len(waiters) == 0 {
		return &problem{
			code: wire.CodeLockNotFound, detail: "no lock covers " + strconv.Quote(resource) + ", and none did recently",
			facts: wire.Facts{Resource: resource, Revision: state.Revision(), ClockMs: state.ClockMs()},
		}
	}
	detail := &wire.LockDetail{
		Lock: lockOf(state, resource), Tokens: []wire.IssuedToken{}, Points: []wire.Point{}, Waiters: waiters,
		Refusals: refusalsOf(state, resource, c.who), Read: read,
	}
	if fence := state.Fence(resource); fence != nil {
		for _, p := range fence.Points {
			detail.Points = append(detail.Points, wire.Point{Point: p.Name, Token: p.Token, Revision: p.Revision, At: wire.FormatTime(p.WallMs)})
		}
		for _, i := range fence.Tokens {
			detail.Tokens = append(detail.Tokens, wire.IssuedToken{Token: i.Token, Holder: i.Holder, Retired: i.Released})
		}
	}
	sendOK(w, detail)
	return nil
}

// getFenced tells a writer whether a key needs a token. Trying a write would tell it the same, but
// would leave a refusal in the evidence and the metrics.
func (r lockReader) getFenced(w http.ResponseWriter, c *call) error {
	if _, err := c.key(); err != nil {
		return err
	}
	return r.getFencedResource(w, c)
}

// getFencedResource is getFenced for a key or a prefix. Whoever manages access needs it to tell which
// rights a write takes.
func (r lockReader) getFencedResource(w http.ResponseWriter, c *call) error {
	key, err := c.resource()
	if err != nil {
		return err
	}
	state, read, err := r.states.read(w, c)
	if err != nil {
		return err
	}
	sendOK(w, &wire.Fenced{Fenced: state.NeedsToken(key), Read: read})
	return nil
}

// listLocks returns a page of the locks that are held under a prefix. With ?all it also
// returns the other resources that refuse writes without a token.
func (r lockReader) listLocks(w http.ResponseWriter, c *call) error {
	prefix, after, limit, err := c.queryPage()
	if err != nil {
		return err
	}
	all, err := c.queryFlag("all")
	if err != nil {
		return err
	}
	state, read, err := r.states.read(w, c)
	if err != nil {
		return err
	}
	resources := lockedResources(state, prefix, after, limit+1) // one more, to know whether there is a next page
	if all {
		resources = fencedResources(state, prefix, after, limit+1)
	}
	page := wire.Locks{Locks: []wire.Lock{}, Read: read}
	list := jsonList{call: c}
	for i, resource := range resources {
		if i == limit {
			page.Next = resources[i-1]
			break
		}
		if err := list.add(lockOf(state, resource)); err != nil {
			return err
		}
	}
	list.send(w, &page)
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
		Resource: resource, MaxToken: enforced, EnforcedBy: enforcement(by),
		Required: state.IsRequired(resource), Waiting: int(state.QueueLength(resource)),
	}
	addDeprecatedToLock(&lock)
	f := state.Fence(resource)
	if f == nil {
		return lock
	}
	lock.Issued = f.Issued
	if l := f.Lock; l != nil {
		lock.Held, lock.Holder, lock.Token, lock.Fence = true, l.Holder, l.Token, l.Mode.String()
		lock.TTLMs, lock.RemainingMs, lock.GrantedAt = l.TTLMs, remainingMs(state, l.DeadlineMs), wire.FormatTime(l.WallMs)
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
			RemainingMs: remainingMs(state, w.DeadlineMs), Fence: w.Mode.String(), Node: w.Node,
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
