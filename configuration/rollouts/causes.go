package rollouts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Limits of a response.
const (
	maxCauses   = 100
	maxSuspects = 10
)

// cause collects the instances that fail for the same reason.
type cause struct {
	wire.Cause // without its consumers, and before anything is hidden

	suspects map[string]suspect // by key
	rows     []*row             // of the instances that the caller has asked about
	others   []*failure
}

// findCauses says why the instances of some rows fail. All others that fail are evidence too, so a cause and its
// advice are the same under each prefix.
func (f *Fleet) findCauses(rows []*row) []*cause {
	asked := map[*instance]*row{}
	for _, r := range rows {
		if r.fails() && (asked[r.failure.instance] == nil || r.scope.prefix == r.process.home) { // that names its service
			asked[r.failure.instance] = r
		}
	}
	if len(asked) == 0 {
		return nil
	}
	var failures []*failure
	for _, i := range f.instances {
		own := f.collectOwn(i)
		if r := asked[i]; r != nil {
			failures = append(failures, r.failure)
		} else if v := judge(&own); v.fails() {
			failures = append(failures, v.failure)
		}
	}
	causes := causeList{by: map[any]*cause{}}
	for _, certain := range []bool{true, false} { // a certain cause also explains those who can't tell
		for _, x := range failures {
			found := f.explain(x)
			if certain != (found.doubt == "") {
				continue
			}
			c := causes.causeOf(found, x.last.home)
			if r := asked[x.instance]; r != nil {
				c.rows = append(c.rows, r)
			} else {
				c.others = append(c.others, x)
			}
		}
	}
	all := firstOf(slices.DeleteFunc(causes.all, func(c *cause) bool { return len(c.rows) == 0 }), maxCauses)
	for _, c := range all {
		f.advise(c)
	}
	return all
}

// causeList joins findings that have the same cause.
type causeList struct {
	all []*cause
	by  map[any]*cause // by the keys that keysOf returns, and by the findings with suspects
}

// keysOf returns what makes findings one cause: the change for a certain one, or else any common suspect. Those
// without suspects belong together if they have the same home and the same doubt.
func keysOf(found *finding, home string) []any {
	if len(found.suspects) == 0 {
		return []any{found.doubt + home}
	}
	keys := []any{*found}
	for _, s := range found.suspects {
		keys = append(keys, write{s.key, s.value.Revision})
		if found.doubt == "" {
			keys = append(keys, changeOf(s.firstWrite()))
		}
	}
	return keys
}

// causeOf adds a finding to the cause that it belongs to, which may be a new one.
func (l *causeList) causeOf(found *finding, home string) *cause {
	c := l.by[*found]
	if c != nil {
		return c
	}
	keys := keysOf(found, home)
	for _, key := range keys {
		if other := l.by[key]; other != nil && (c == nil || other.Found) {
			c = other
		}
	}
	if c == nil {
		c = &cause{Cause: wire.Cause{Found: found.doubt == "", NoUndo: found.doubt}, suspects: map[string]suspect{}}
		l.all = append(l.all, c)
	}
	if c.Found && found.doubt != "" {
		l.by[*found] = c
		return c // its other suspects stay innocent
	}
	for _, s := range found.suspects {
		if known, ok := c.suspects[s.key]; !ok || len(s.writes) > len(known.writes) {
			c.suspects[s.key] = s
		}
	}
	for _, key := range keys {
		l.by[key] = cmp.Or(l.by[key], c)
	}
	return c
}

func (c *cause) sortedSuspects() []suspect {
	return slices.SortedFunc(maps.Values(c.suspects), func(a, b suspect) int { return strings.Compare(a.key, b.key) })
}

func (c *cause) failures() (all []*failure) {
	for _, r := range c.rows {
		all = append(all, r.failure)
	}
	return append(all, c.others...)
}

// advise names the changes of a cause, and says how to undo them.
func (f *Fleet) advise(c *cause) {
	isAmbiguous := len(changesOf(c.sortedSuspects(), false)) > 1
	if c.NoUndo == whySameKeys {
		f.addUnproven(c)
	}
	suspects := c.sortedSuspects()
	changes := changesOf(suspects, c.Found)
	c.Prefix, c.Suspects = c.rows[0].scope.prefix, firstOf(changes, maxSuspects)
	if c.NoUndo == whyRestored {
		c.NoUndo = fmt.Sprintf(whyRestored, f.restoredAfter(0))
	}
	if !c.Found {
		if isAmbiguous {
			c.NoUndo = fmt.Sprintf(whyAmbiguous, len(changes))
		}
		return
	}
	c.Prefix = changes[0].Prefix
	for _, s := range suspects {
		for _, r := range f.unfinishedAround(s.layer) {
			if strings.HasPrefix(s.key, r.prefix) && r.Previous != 0 && r.Previous < s.value.Revision && s.value.Revision <= r.Revision {
				f.adviseRollout(c, r)
				return
			}
		}
	}
	// The keys before an unfinished rollout count as good, but only to judge that rollout.
	if !slices.ContainsFunc(c.failures(), f.knowsGoodKeys) {
		c.Found, c.Prefix, c.NoUndo = false, c.rows[0].scope.prefix, whyNeverHealthy
		return
	}
	c.Undo, c.NoUndo = f.planUndo(c)
}

// knowsGoodKeys reports whether the service of a failure has ever been healthy.
func (f *Fleet) knowsGoodKeys(x *failure) bool {
	s := x.instance.service
	return s.healthy.revision != 0 || x.first.lastHealthy().revision != 0 || len(f.everHealthy(s)) > 0
}

// adviseRollout is for a cause whose change is that of an unfinished rollout.
func (f *Fleet) adviseRollout(c *cause, r *rollout) {
	if slices.ContainsFunc(c.failures(), func(x *failure) bool { return !f.isSparedByCure(x, r) }) {
		c.Rollout = &wire.RolloutRef{Prefix: r.prefix, Phase: r.Phase, Revision: r.Revision}
		return
	}
	c.NoUndo = whyCure
}

// changesOf returns the changes that have written some suspects, the oldest first. With toUndo, it returns all
// that an undo must take back.
func changesOf(suspects []suspect, toUndo bool) []wire.SuspectChange {
	byID := map[changeID]wire.SuspectChange{}
	for _, s := range suspects {
		writes := s.writes
		if !toUndo {
			writes = []*fsm.Value{s.value}
		}
		for _, v := range writes {
			change := wire.SuspectChange{
				Prefix: oneLine(s.layer, fsm.MaxKeyBytes), Revision: v.Revision, At: wire.FormatTime(v.WallMs),
				Author: v.Author, Person: personOf(v), Holder: oneLine(v.Holder, maxName), Reason: oneLine(v.Reason, maxReason),
			}
			if known, ok := byID[changeOf(v)]; !ok || compareChanges(change, known) < 0 {
				byID[changeOf(v)] = change
			}
		}
	}
	return slices.SortedFunc(maps.Values(byID), compareChanges)
}

func compareChanges(a, b wire.SuspectChange) int {
	return cmp.Or(cmp.Compare(a.Revision, b.Revision), strings.Compare(a.Prefix, b.Prefix))
}

// planUndo returns one rollback for each layer with suspects. So what the same change has written for other
// services stays. If that would change any other key or skip stages, it returns why there is no undo.
func (f *Fleet) planUndo(c *cause) (undos []wire.Undo, noUndo string) {
	revisions := map[string][]uint64{}
	for _, s := range c.suspects {
		if history.IsRollback(s.firstWrite()) { // its undo brings back what somebody has rejected
			return nil, whyRollback
		}
		for _, v := range s.writes {
			revisions[s.layer] = append(revisions[s.layer], v.Revision)
		}
	}
	for _, layer := range slices.Sorted(maps.Keys(revisions)) {
		only := slices.Compact(slices.Sorted(slices.Values(revisions[layer])))
		if !IsPrintablePrefix(layer) || len(only) > history.MaxReverted {
			return nil, whyTooWide
		}
		changes, err := history.Revert(f.s, layer, only)
		if _, rewritten := errors.AsType[*history.RewrittenError](err); rewritten {
			return nil, whyRewritten
		}
		switch {
		case err != nil:
			return nil, whyForgotten
		case slices.ContainsFunc(changes, func(k history.KeyChange) bool { return c.suspects[k.Key].value == nil }):
			return nil, whyTooWide
		case slices.ContainsFunc(changes, func(k history.KeyChange) bool { return f.skipsStages(c.suspects[k.Key], only) }):
			return nil, whyHeldBack
		case len(changes) > 0:
			undos = append(undos, wire.Undo{Prefix: layer, Only: only})
		}
	}
	if undos == nil {
		return nil, whyRewritten
	}
	return undos, ""
}

// skipsStages reports whether the undo of some revisions brings back a value that was still held back when they
// replaced it. An undo is a new write, which no stages hold back.
func (f *Fleet) skipsStages(s suspect, undone []uint64) bool {
	first, restored := s.firstWrite(), s.firstWrite()
	for restored != nil && slices.Contains(undone, restored.Revision) {
		first, restored = restored, f.past.valueBefore(s.key, restored)
	}
	return restored != nil && f.wasHeldBack(write{s.key, restored.Revision}, first.Revision-1)
}
