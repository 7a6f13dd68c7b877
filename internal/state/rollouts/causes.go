package rollouts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
)

// Limits of a response.
const (
	maxCauses   = 100
	maxSuspects = 10
)

// failure is a consumer that has refused the keys under a prefix, or is lost.
type failure struct {
	*report
	prefix string
	shown  wire.Consumer
}

// cause collects the consumers that fail for the same reason.
type cause struct {
	suspects  map[string]suspect // by key
	noUndo    string             // empty if the suspects are to blame
	consumers int64
	first     *failure // of those that the caller has asked about; nil if there is none
}

// findCauses says why some consumers fail. All others that refuse their keys are witnesses, so a cause
// and its advice are the same under each prefix.
func findCauses(s *fsm.State, reports []*report, failures []failure, mayRead func(key string) bool) []wire.Cause {
	if len(failures) == 0 {
		return nil
	}
	asked := map[*report]*failure{}
	for i, f := range failures {
		if asked[f.report] == nil || f.prefix == f.home { // that names its service
			asked[f.report] = &failures[i]
		}
	}
	d, causes := newDetective(s, reports), causeList{by: map[any]*cause{}}
	var findings []*finding
	failing := map[*finding][]*report{}
	hidden := &finding{noUndo: whyHidden}
	for _, r := range reports {
		if asked[r] == nil && (r.hasEnded() || r.State != wire.ConsumerRefused) {
			continue
		}
		found := hidden
		if r.followsOnly(mayRead) {
			found = d.examine(r)
		} else if asked[r] == nil {
			continue
		}
		if failing[found] == nil {
			findings = append(findings, found)
		}
		failing[found] = append(failing[found], r)
	}
	for _, certain := range []bool{true, false} { // a certain cause also explains those who can't tell
		for _, found := range findings {
			if certain == (found.noUndo == "") {
				causes.add(found, failing[found], asked)
			}
		}
	}
	var all []wire.Cause
	for _, c := range causes.all {
		if c.first != nil && len(all) < maxCauses {
			all = append(all, d.describe(c))
		}
	}
	return all
}

// causeList joins findings that have the same cause.
type causeList struct {
	all []*cause
	by  map[any]*cause // by the keys that keysOf returns
}

// write is a suspect in a map.
type write struct {
	key      string
	revision uint64
}

// keysOf returns what makes findings one cause: the change for a certain one, or else any common suspect. Those
// without suspects belong together if they have the same service and the same doubt.
func keysOf(found *finding, r *report) (keys []any) {
	for _, s := range found.suspects {
		if keys = append(keys, write{s.key, s.value.Revision}); found.noUndo == "" {
			keys = append(keys, changeOf(s.writes[len(s.writes)-1]))
		}
	}
	if keys == nil {
		keys = []any{found.noUndo + r.home}
	}
	return keys
}

func (l *causeList) add(found *finding, reports []*report, asked map[*report]*failure) {
	var c *cause
	keys := keysOf(found, reports[0])
	for _, key := range keys {
		if other := l.by[key]; other != nil && (c == nil || other.noUndo == "") {
			c = other
		}
	}
	if c == nil {
		c = &cause{suspects: map[string]suspect{}, noUndo: found.noUndo}
		l.all = append(l.all, c)
	}
	for _, r := range reports {
		c.consumers, c.first = c.consumers+1, cmp.Or(c.first, asked[r])
	}
	if c.noUndo == "" && found.noUndo != "" {
		return // its other suspects stay innocent
	}
	for _, s := range found.suspects {
		if known, ok := c.suspects[s.key]; !ok || len(s.writes) > len(known.writes) {
			c.suspects[s.key] = s
		}
	}
	for _, key := range keys {
		l.by[key] = cmp.Or(l.by[key], c)
	}
}

func (d *detective) describe(c *cause) wire.Cause {
	described := wire.Cause{Found: c.noUndo == "", Prefix: c.first.prefix, Consumers: c.consumers, First: c.first.shown, NoUndo: c.noUndo}
	changes := c.changes()
	described.Suspects = changes[:min(len(changes), maxSuspects)]
	if !described.Found {
		if len(changes) > 1 {
			described.NoUndo = fmt.Sprintf(whyAmbiguous, len(changes))
		}
		return described
	}
	described.Prefix = changes[0].Prefix
	for _, key := range slices.Sorted(maps.Keys(c.suspects)) {
		for _, r := range d.rolloutsOver(key) {
			if written := c.suspects[key].value.Revision; r.Previous < written && written <= r.Revision {
				described.Rollout = refTo(r)
				return described
			}
		}
	}
	described.Undo, described.NoUndo = d.planUndo(c)
	return described
}

// changes returns the changes that have written the suspects, the oldest first.
func (c *cause) changes() []wire.SuspectChange {
	byID := map[changeID]wire.SuspectChange{}
	for _, s := range c.suspects {
		writes := s.writes
		if c.noUndo != "" {
			writes = []*fsm.Value{s.value}
		}
		for _, v := range writes {
			change := wire.SuspectChange{
				Prefix: oneLine(s.layer, fsm.MaxKeyBytes), Revision: v.Revision, At: wire.FormatTime(v.WallMs),
				Author: v.Author, Holder: oneLine(v.Holder, maxName), Reason: oneLine(v.Reason, maxReason),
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
// services stays. If that would change any other key, it returns why there is no undo.
func (d *detective) planUndo(c *cause) (undos []wire.Undo, noUndo string) {
	revisions := map[string][]uint64{}
	for _, s := range c.suspects {
		if history.IsRollback(s.writes[len(s.writes)-1]) { // its undo brings back what somebody has rejected
			return nil, whyRollback
		}
		for _, v := range s.writes {
			revisions[s.layer] = append(revisions[s.layer], v.Revision)
		}
	}
	for _, layer := range slices.Sorted(maps.Keys(revisions)) {
		only := slices.Compact(slices.Sorted(slices.Values(revisions[layer])))
		if !isPrintablePrefix(layer) || len(only) > history.MaxReverted {
			return nil, whyTooWide
		}
		changes, err := history.Revert(d.s, layer, only)
		if _, rewritten := errors.AsType[*history.RewrittenError](err); rewritten {
			return nil, whyRewritten
		}
		switch {
		case err != nil:
			return nil, whyForgotten
		case slices.ContainsFunc(changes, func(k history.KeyChange) bool { return c.suspects[k.Key].value == nil }):
			return nil, whyTooWide
		case len(changes) > 0:
			undos = append(undos, wire.Undo{Prefix: layer, Only: only})
		}
	}
	if undos == nil {
		return nil, whyRewritten
	}
	return undos, ""
}
