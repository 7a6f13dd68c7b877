package rollouts

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Trees sums up each prefix that mayRead allows, and that has consumers or an unfinished rollout. The worst
// come first. It also returns the causes of all their refusals.
//
// A consumer counts for the prefixes that it names, and for unfinished rollouts that concern it. So one
// refusal doesn't show in all trees above its own.
func Trees(s *fsm.State, mayRead func(key string) bool) ([]wire.FollowedTree, []wire.Cause) {
	reports, byPrefix := readReports(s), map[string][]*report{}
	for _, r := range reports {
		for i, prefix := range r.layers() {
			if (!r.hasEnded() || r.isMissed()) && !slices.Contains(r.Prefixes[:i], prefix) {
				byPrefix[prefix] = append(byPrefix[prefix], r)
			}
		}
	}
	for r := range All(s, mayRead) {
		if IsUnfinished(r.Phase) {
			byPrefix[r.Prefix] = reports
		}
	}
	trees := []wire.FollowedTree{}
	var failures []failure
	for _, prefix := range slices.Sorted(maps.Keys(byPrefix)) {
		if !isPrintablePrefix(prefix) || !mayRead(prefix) {
			continue
		}
		status, failed := statusOf(s, prefix, byPrefix[prefix], mayRead)
		failures = append(failures, failed...)
		if len(status.Consumers) == 0 && (status.Rollout == nil || !IsUnfinished(status.Rollout.Phase)) {
			continue
		}
		tree := wire.FollowedTree{Prefix: prefix, State: changeState(status), Revision: status.Revision, Counts: status.Counts, Change: status.Change}
		if status.Counts.Refused+status.Counts.Lost > 0 {
			tree.Refusal = new(status.Consumers[0])
		}
		trees = append(trees, tree)
	}
	slices.SortFunc(trees, func(a, b wire.FollowedTree) int {
		return cmp.Or(urgency(&b)-urgency(&a), strings.Compare(a.Prefix, b.Prefix))
	})
	return trees, findCauses(s, reports, failures, mayRead)
}

// isPrintablePrefix is needed because a report can name anything, and names end up in terminals.
func isPrintablePrefix(prefix string) bool {
	return strings.HasSuffix(prefix, "/") && oneLine(prefix, fsm.MaxKeyBytes) == prefix
}

func urgency(t *wire.FollowedTree) int {
	switch {
	case t.State == wire.RolloutRefused || t.State == wire.RolloutStuck:
		return 3
	case t.Counts.Dropped > 0:
		return 2
	case t.State == wire.RolloutRolling:
		return 1
	}
	return 0
}
