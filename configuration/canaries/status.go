package canaries

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	maxListed     = 10 // canaries of one prefix
	maxListedKeys = 20 // of one canary
)

// List returns the canaries of the services that follow keys under a prefix, the worst first.
func List(s *fsm.State, prefix string, now time.Time, mayRead func(key string) bool) []wire.Canary {
	return newLister(s, now, mayRead).list(prefix)
}

// AddToStatus names the canaries of the services that follow the prefix of a status. One that has failed for certain
// makes the status refused, also if its process has ended.
func AddToStatus(s *fsm.State, status *wire.RolloutStatus, now time.Time, mayRead func(key string) bool) {
	status.Canaries = List(s, status.Prefix, now, mayRead)
	if !slices.ContainsFunc(status.Canaries, isRefused) || status.State == wire.RolloutStuck {
		return
	}
	if status.State = wire.RolloutRefused; status.Change != nil {
		status.Change.State = wire.RolloutRefused
	}
}

// AddToTrees is AddToStatus for the result of rollouts.Trees. It adds the layers of a service whose instances have all
// ended while a write fails. It returns the worst trees up to a limit, and the number of all.
func AddToTrees(s *fsm.State, trees []wire.FollowedTree, limit int, now time.Time, mayRead func(key string) bool) ([]wire.FollowedTree, int) {
	l := newLister(s, now, mayRead)
	refused := map[string]bool{}
	for _, r := range l.records {
		if !r.hasFailure() || !slices.ContainsFunc(l.canariesOf(r), isRefused) {
			continue
		}
		for _, layer := range r.Layers {
			refused[layer] = refused[layer] || rollouts.IsPrintablePrefix(layer) && mayRead(layer) && r.follows(s, layer)
		}
	}
	for i := range trees {
		t := &trees[i]
		if refused[t.Prefix] && t.State != wire.RolloutStuck {
			if t.State = wire.RolloutRefused; t.Change != nil {
				t.Change.State = wire.RolloutRefused
			}
		}
		delete(refused, t.Prefix)
	}
	for _, layer := range slices.Sorted(maps.Keys(refused)) {
		if refused[layer] {
			trees = append(trees, wire.FollowedTree{Prefix: layer, State: wire.RolloutRefused, Revision: history.LastChange(s, layer)})
		}
	}
	rollouts.SortTrees(trees)
	worst := trees[:min(len(trees), limit)]
	for i := range worst {
		worst[i].Canaries = l.list(worst[i].Prefix)
	}
	return worst, len(trees)
}

func isRefused(c wire.Canary) bool { return c.HasFailed() }

// lister describes each service at most once.
type lister struct {
	s       *fsm.State
	mayRead func(key string) bool
	index   Index
	roster  roster

	records   []*record // with a trial
	described map[*record][]wire.Canary
	homes     map[string]bool // that the roster has read
}

func newLister(s *fsm.State, now time.Time, mayRead func(key string) bool) *lister {
	l := &lister{s: s, mayRead: mayRead, described: map[*record][]wire.Canary{}, homes: map[string]bool{}}
	l.roster = roster{keepsEnded: true, services: map[Service]*team{}, byKey: map[string]Service{}}
	for e := range records(s) {
		if !mayHaveTrial(e.Now) {
			continue
		}
		// Nobody needs to hear of a service that was shut down.
		if r := readRecord(s, e); r != nil && (r.IdleMs == 0 || now.Sub(time.UnixMilli(r.IdleMs)) < keepIdleFor) {
			l.records = append(l.records, r)
		}
	}
	return l
}

// records yields the keys that may be records, and skips each folder of reports in one step.
func records(s *fsm.State) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for after, more := "", true; more; {
			more = false
			for e := range s.ScanEntries(wire.RolloutPrefix, after) {
				if folder, _, isReport := strings.Cut(e.Key, wire.ConsumerInfix); isReport {
					after, more = folder+wire.ConsumerInfix+"\xff", true // no key has that byte
					break
				}
				if fsm.IsCanaryRecord(e.Key) && !yield(e) {
					return
				}
			}
		}
	}
}

func (l *lister) list(prefix string) (all []wire.Canary) {
	for _, r := range l.records {
		if r.follows(l.s, prefix) {
			all = append(all, l.canariesOf(r)...)
		}
	}
	slices.SortFunc(all, func(a, b wire.Canary) int {
		return cmp.Or(
			compareBools(isRefused(b), isRefused(a)), compareBools(b.Failing, a.Failing), compareBools(a.Second, b.Second),
			strings.Compare(a.Name, b.Name), cmp.Compare(a.Waiting, b.Waiting),
		)
	})
	return all[:min(len(all), maxListed)]
}

// follows reports whether the service follows keys under a prefix. A report can name any layer, so its principal must
// be allowed to read that.
func (r *record) follows(s *fsm.State, prefix string) bool {
	return slices.ContainsFunc(r.Layers, func(layer string) bool {
		overlaps := strings.HasPrefix(layer, prefix) || strings.HasPrefix(prefix, layer)
		return overlaps && rollouts.MayFollow(s, r.Sender, layer)
	})
}

func (l *lister) canariesOf(r *record) []wire.Canary {
	if _, isKnown := l.described[r]; !isKnown {
		l.described[r] = l.describe(r)
	}
	return l.described[r]
}

func (l *lister) describe(r *record) (all []wire.Canary) {
	service, roster := r.service(), &l.roster
	if !l.homes[service.home()] {
		l.homes[service.home()] = true
		roster.read(l.s, service.reports())
	}
	n := &round{backlog: l.index.readBacklog(l.s, r), index: &l.index, s: l.s, members: roster.take(service)}
	n.endTrials() // the record may be a moment behind
	for place := range n.Trials {
		t := &n.Trials[place]
		c := l.describeCanary(n, t)
		c.Second, c.Restored = place > 0, n.awaitsRestore()
		l.addKeys(&c, n, t)
		for _, m := range n.members {
			if !m.hasEnded && n.trialOf(m.id) == nil {
				c.Waiting++
			}
		}
		all = append(all, c)
	}
	return all
}

// describeCanary says how the canary of a trial is doing.
func (l *lister) describeCanary(n *round, t *trial) wire.Canary {
	c := wire.Canary{Name: "an earlier instance", State: wire.ConsumerTrying, Failing: t.Failure != nil}
	m, writes, detail := n.canaryOf(t), n.unreleased(n.s, t.Values), ""
	if m != nil {
		c.Name = m.Name
	}
	hasBegun := m != nil && slices.ContainsFunc(writes, m.has)
	const sickness = "fails its health check"
	switch {
	case m == nil || m.hasEnded:
		if t.Failure == nil || !t.Failure.IsCertain { // the place is about to pass on
			c.State = wire.ConsumerWaiting
		} else if c.State, c.Failure = wire.ConsumerLost, "has ended before it was healthy"; m != nil {
			detail = cmp.Or(m.Reason, m.CheckFailure)
		}
	case t.Rests:
		c.Failure, detail = "has refused the keys", lastRefusal(n.s, n.service().reports()+m.id)
	case hasBegun && m.Sick:
		c.Failure, detail = sickness, strings.TrimPrefix(m.Reason, sickness+": ")
	case hasBegun && m.refusesValues():
		c.Failure, detail = "refuses the keys", m.Reason
	case hasBegun && m.fails():
		c.Failure, detail = "has not passed its health check yet", m.CheckFailure
	case !hasBegun && t.Failure == nil:
		c.State = wire.ConsumerWaiting
	}
	if c.Failing && c.Failure == "" {
		c.Failure = "has yet to pass with keys that have failed before"
	}
	isCertain := t.Failure != nil && t.Failure.IsCertain || hasBegun && m.State == wire.ConsumerRefused
	if c.Failing = c.Failure != ""; isCertain && c.State != wire.ConsumerLost {
		c.State = wire.ConsumerRefused
	}
	if detail != "" && l.mayRead(n.service().reports()+t.Report) {
		c.Failure += ": " + detail
	}
	return c
}

// lastRefusal returns the reason of the newest refusal that the history of a report still has.
func lastRefusal(s *fsm.State, key string) string {
	r, _ := rollouts.ReadReport(s, s.Entry(key))
	return cmp.Or(r.Reason, r.LastRefusal())
}

// addKeys names what the others wait for.
func (l *lister) addKeys(c *wire.Canary, n *round, t *trial) {
	values := t.Values.without(n.shelved)
	if t.Failure != nil {
		values = t.failedValues().without(n.shelved)
	}
	layer, revision := n.Layers[len(n.Layers)-1], n.restore
	_, gone := n.changesFor(n.s, n.released)
	for _, k := range n.keys {
		writes := slices.Clone(k.after(n.released))
		isGone := slices.Contains(gone, k.key)
		if !slices.ContainsFunc(writes, values.has) && !(isGone && t.Failure.suspects(k.key)) || len(writes) == 0 {
			continue
		}
		if writes[0] > revision {
			layer, revision = k.layer, writes[0]
		}
		if len(c.Keys) == maxListedKeys || !l.mayRead(k.key) {
			c.MoreKeys++
			continue
		}
		slices.Reverse(writes)
		key := wire.CanaryKey{Key: k.key, Writes: writes, Gone: isGone}
		if old, _ := n.released.union(upTo(n.restore)).valueOf(n.s, n.s.Entry(k.key)); old != nil && !old.Deleted {
			key.Released = old.Version
		}
		c.Keys = append(c.Keys, key)
	}
	if prefix := layer[:strings.LastIndex(layer, "/")+1]; l.mayRead(prefix) {
		c.Prefix, c.Revision = prefix, revision
	}
}
