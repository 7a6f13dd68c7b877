package canaries

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxListed limits the canaries of one prefix.
const maxListed = 10

// fails reports whether anything speaks against the keys that it has.
func (m *member) fails() bool {
	return m.State != wire.ConsumerHealthy && (m.State == wire.ConsumerRefused || m.CheckFailure != "" || m.Failed != 0)
}

// describe returns a member as the canary in some state.
func describe(m *member, state string, waiting []*member) *canary {
	c := &canary{Canary: wire.Canary{Name: m.Name, State: state, Waiting: int64(len(waiting))}, key: m.Entry.Key}
	for _, other := range waiting {
		if g := other.present; g.untried > c.Revision {
			c.Prefix, c.Revision = g.layer[:strings.LastIndex(g.layer, "/")+1], g.untried
		}
		c.Restored = c.Restored || other.present.byRestore
	}
	const sickness = "fails its health check"
	switch {
	case state == wire.ConsumerWaiting:
	case state == wire.ConsumerLost:
		c.Failure, c.detail = "has ended before it was healthy", cmp.Or(m.Reason, m.CheckFailure)
	case m.Sick:
		c.Failure, c.detail = sickness, strings.TrimPrefix(m.Reason, sickness+": ")
	case state == wire.ConsumerRefused:
		c.Failure, c.detail = "refuses the keys", m.Reason
	case m.CheckFailure != "":
		c.State, c.Failure, c.detail = wire.ConsumerTrying, "has not passed its health check yet", m.CheckFailure
	default:
		c.State = wire.ConsumerTrying
	}
	c.Failing = c.Failure != "" || m.fails()
	return c
}

// AddToStatus names the canaries for which the consumers of a status wait. homes returns where those may report.
func AddToStatus(s *fsm.State, status *wire.RolloutStatus, homes func(*fsm.State) []string, now time.Time, mayRead func(key string) bool) {
	if !mayWait(status.Counts) {
		return
	}
	services := map[Service]bool{}
	for _, home := range homes(s) {
		findServices(s, wire.RolloutPrefix+home+wire.ConsumerInfix, services)
	}
	status.Canaries = newLister(s, services, now, mayRead).list(status.Prefix)
}

// AddToTrees is AddToStatus for the result of rollouts.Trees.
func AddToTrees(s *fsm.State, trees []wire.FollowedTree, now time.Time, mayRead func(key string) bool) {
	var l *lister
	for i, t := range trees {
		if !mayWait(t.Counts) {
			continue
		}
		if l == nil {
			services := map[Service]bool{}
			findServices(s, wire.RolloutPrefix, services)
			l = newLister(s, services, now, mayRead)
		}
		trees[i].Canaries = l.list(t.Prefix)
	}
}

// mayWait includes those who refuse, because consumers refuse the empty store in which a backup is then restored.
func mayWait(c wire.ConsumerCounts) bool { return c.Waiting+c.Refused > 0 }

func findServices(s *fsm.State, under string, found map[Service]bool) {
	for e := range s.Entries(under, "") {
		if e.Now.Deleted {
			continue
		}
		if r, ok := rollouts.ReadReport(s, e); ok && takesPart(r) {
			found[Service{r.Value.Sender(), strings.Join(r.Prefixes, wire.LayerSeparator)}] = true
		}
	}
}

// lister decides each service at most once.
type lister struct {
	s         *fsm.State
	now       time.Time
	mayRead   func(key string) bool
	decisions map[Service]*Decision
	services  []Service
}

func newLister(s *fsm.State, services map[Service]bool, now time.Time, mayRead func(key string) bool) *lister {
	return &lister{s, now, mayRead, map[Service]*Decision{}, slices.Collect(maps.Keys(services))}
}

func (l *lister) list(prefix string) (all []wire.Canary) {
	for _, service := range l.services {
		if !service.counts(l.s, prefix) {
			continue
		}
		if l.decisions[service] == nil {
			l.decisions[service] = Decide(l.s, service, l.now)
		}
		for _, c := range l.decisions[service].cohorts {
			if c.canary != nil && c.canary.Waiting > 0 {
				all = append(all, c.canary.shownTo(l.mayRead))
			}
		}
	}
	slices.SortFunc(all, func(a, b wire.Canary) int {
		return cmp.Or(compareBools(b.Failing, a.Failing), strings.Compare(a.Name, b.Name), cmp.Compare(a.Waiting, b.Waiting))
	})
	return all[:min(len(all), maxListed)]
}

// counts reports whether the service follows keys under a prefix. A report can name any layer, so its principal must
// be allowed to read that.
func (v Service) counts(s *fsm.State, prefix string) bool {
	return slices.ContainsFunc(v.Layers(), func(layer string) bool {
		overlaps := strings.HasPrefix(layer, prefix) || strings.HasPrefix(prefix, layer)
		return overlaps && rollouts.MayFollow(s, v.sender, layer)
	})
}

func (c *canary) shownTo(mayRead func(key string) bool) wire.Canary {
	shown := c.Canary
	if c.detail != "" && mayRead(c.key) {
		shown.Failure += ": " + c.detail
	}
	shown.Failing = shown.Failure != "" // an earlier failure says nothing about these keys
	if !mayRead(c.Prefix) {
		shown.Prefix, shown.Revision = "", 0
	}
	return shown
}
