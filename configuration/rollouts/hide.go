package rollouts

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// viewer reports whether the caller may read a key. The judgement is the same for all. This file takes
// away from it, and leaves a mark where it does. What remains must not lead to another conclusion.
type viewer func(key string) bool

// mayReadAll needs the right on the folder of a prefix without a final slash, because a grant with that text
// covers only one key.
func (mayRead viewer) mayReadAll(prefix string) bool {
	return mayRead(fsm.PrefixNeed(fsm.RightRead, prefix).Key)
}

func (mayRead viewer) hideInRollout(r *wire.Rollout) {
	if r != nil && r.Failure != "" && !mayRead(RecordKey(r.Prefix)) {
		r.Failure, r.HiddenIn = "", mayRead.reportsOf(r.Prefix)
	}
}

// reportsOf returns a prefix that covers the reports and the record of a tree. It doesn't name a hidden tree.
func (mayRead viewer) reportsOf(tree string) string {
	if !IsPrintablePrefix(tree) || !mayRead.mayReadAll(tree) {
		return wire.RolloutPrefix
	}
	return wire.RolloutPrefix + tree
}

// hideInRow keeps the held changes of the prefixes that the viewer may read. Without those, a consumer would seem
// to run a change that it has never had.
func (mayRead viewer) hideInRow(r *row) wire.Consumer {
	c, p := r.describe(), r.process
	if c.Reason+c.CheckFailure != "" && !mayRead(p.entry.Key) {
		c.Reason, c.HiddenIn, c.Partial = "", mayRead.reportsOf(p.home), true
		if c.CheckFailure != "" { // only this field says that a check has failed
			c.CheckFailure = wire.Hidden
		}
	}
	if r.state == wire.ConsumerTrying && p.State == wire.ConsumerHealthy && c.CheckFailure == "" { // see isOnProbation
		c.Reason = "must stay up longer, after recent crashes"
	}
	isHidden := func(layer string) bool { return !mayRead.mayReadAll(layer) }
	if !slices.ContainsFunc(p.layers, isHidden) {
		return c
	}
	visible := append(slices.DeleteFunc(slices.Clone(p.layers), isHidden), r.scope.prefix)
	keep := func(changes []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(changes), func(change uint64) bool {
			hasIt := func(layer string) bool { return r.scope.past.isChangeOf(layer, change) }
			return slices.ContainsFunc(p.layers, hasIt) && !slices.ContainsFunc(visible, hasIt)
		})
	}
	c.Held, c.RunningHeld = keep(p.version().held), keep(p.lastHealthy().held)
	c.Tried, c.Partial = nil, true
	return c
}

// hideInChecks sums up rows whose health checks have failed. It returns nil if there are none.
func (mayRead viewer) hideInChecks(rows []*row) *wire.FailingChecks {
	if len(rows) == 0 {
		return nil
	}
	first := mayRead.hideInRow(slices.MinFunc(rows, compareRows))
	return &wire.FailingChecks{Consumers: int64(len(rows)), Name: first.Name, CheckFailure: first.CheckFailure, HiddenIn: first.HiddenIn}
}

// hideInCauses shows a cause whole if the viewer may read all its suspects. Other layers of its consumers don't matter.
func (mayRead viewer) hideInCauses(causes []*cause) (shown []wire.Cause) {
	for _, c := range causes {
		w := c.Cause
		w.First = mayRead.hideInRow(c.rows[0])
		for _, r := range c.rows {
			countFailure(&w, r.failure)
		}
		for _, other := range c.others {
			if slices.ContainsFunc(other.instance.service.layers, mayRead.mayReadAll) {
				countFailure(&w, other)
			}
		}
		suspects := slices.DeleteFunc(c.sortedSuspects(), func(s suspect) bool { return !mayRead.mayReadAll(s.layer) })
		if len(suspects) < len(c.suspects) {
			w = wire.Cause{
				Prefix: c.rows[0].scope.prefix, Suspects: firstOf(changesOf(suspects, false), maxSuspects),
				Consumers: w.Consumers, Crashed: w.Crashed, Sick: w.Sick, First: w.First, NoUndo: whyHidden, Hidden: true,
			}
		}
		w.Partial = w.Consumers < int64(len(c.rows)+len(c.others))
		shown = append(shown, w)
	}
	return shown
}

func countFailure(c *wire.Cause, x *failure) {
	c.Consumers++
	if x.crashes > 0 {
		c.Crashed++
	}
	if x.last.countsAsSick() {
		c.Sick++
	}
}
