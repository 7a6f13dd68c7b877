package rollout

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A status names changes by their revisions, which mean nothing to people. This file finds their keys in the history.

const (
	recentChanges = 50 // of each prefix. The keys of an older change are not named
	namedKeys     = 3  // of a change

	changeLogTimeout = 3 * time.Second // for all prefixes together
)

// changeLog returns the newest changes of a prefix, the newest first.
type changeLog func(prefix string) []wire.TreeChange

// readChangeLog reads each prefix once, as it was at a revision. A status must also work in an incident, so after a
// failed read it only names no keys.
func readChangeLog(ctx context.Context, c *cli.Caller, revision uint64) changeLog {
	known, deadline := map[string][]wire.TreeChange{}, time.Now().Add(changeLogTimeout)
	return func(prefix string) []wire.TreeChange {
		if _, isKnown := known[prefix]; !isKnown {
			ctx, cancel := context.WithDeadline(ctx, deadline)
			defer cancel()
			known[prefix] = nil
			if page, err := c.Changes(ctx, prefix, client.BeforeRevision(revision+1), client.Limit(recentChanges)); err == nil {
				known[prefix] = page.Changes
			}
		}
		return known[prefix]
	}
}

// find returns the change of a revision, which may be the first or the last part of the change.
func (l changeLog) find(prefix string, revision uint64) (change wire.TreeChange, isFound bool) {
	for _, c := range l(prefix) {
		if c.Revision == revision || c.FirstRevision == revision {
			return c, true
		}
	}
	return change, false
}

// nameKeys returns a text such as "app/a, app/b, app/c and 2 more".
func (l changeLog) nameKeys(prefix string, revision uint64) string {
	c, _ := l.find(prefix, revision)
	if len(c.Keys) == 0 {
		return "keys under " + prefix
	}
	var names []string
	for _, k := range c.Keys[:min(len(c.Keys), namedKeys)] {
		names = append(names, k.Key)
	}
	return listNames(names, int64(trees.CountKeys(c)))
}

// describe returns a text such as "app/mode, written 3m ago by ci: faster".
func (l changeLog) describe(c wire.SuspectChange) string {
	verb := "written"
	found, _ := l.find(c.Prefix, c.Revision)
	isWrite := func(k wire.ChangedKey) bool { return k.Action != wire.ActionDelete }
	if len(found.Keys) > 0 && !slices.ContainsFunc(found.Keys, isWrite) {
		verb = "deleted"
	}
	if kind, _ := history.ParseReason(c.Reason); kind != history.NoRollback {
		verb = "rolled back"
	}
	return l.nameKeys(c.Prefix, c.Revision) + ", " + verb + " " + advice.DescribeOrigin(c)
}

// describeMissing names the keys of a status whose newest values a consumer doesn't run.
func (l changeLog) describeMissing(s *wire.RolloutStatus, c *wire.Consumer) string {
	running, held := c.Running, c.RunningHeld
	if c.Sick || c.State == wire.ConsumerTrying { // unlike a refusal, a failed check doesn't bring the previous values back
		running, held = c.Revision, c.Held
	}
	hasEnded := c.State == wire.ConsumerLost || c.State == wire.ConsumerGone
	switch {
	case hasEnded, running == 0: // it runs no values
		return ""
	case c.State == wire.ConsumerHealthy:
		return "none"
	}
	var missing []string
	var newestAt string
	seen := map[string]bool{}
	for _, change := range l(s.Prefix) {
		lacksChange := change.Revision > running || slices.Contains(held, change.Revision)
		for _, k := range change.Keys {
			isLayer := func(layer string) bool { return strings.HasPrefix(k.Key, layer) }
			if lacksChange && !seen[k.Key] && slices.ContainsFunc(c.Prefixes, isLayer) {
				missing, newestAt = append(missing, k.Key), cmp.Or(newestAt, change.At)
			}
			seen[k.Key] = true
		}
	}
	if len(missing) > 0 {
		return listNames(missing[:1], int64(len(missing))) + term.Mark(newestAt != "", " ("+advice.Ago(newestAt)+")")
	}
	if l.mayLackOthers(s, running, held) {
		return "unknown"
	}
	return "none"
}

// mayLackOthers reports whether a consumer may lack a change that the log doesn't have, such as one of another layer.
func (l changeLog) mayLackOthers(s *wire.RolloutStatus, running uint64, held []uint64) bool {
	reachesBack := slices.ContainsFunc(l(s.Prefix), func(c wire.TreeChange) bool { return c.Revision <= running })
	if running < s.Revision && !reachesBack {
		return true
	}
	return slices.ContainsFunc(held, func(revision uint64) bool {
		_, isFound := l.find(s.Prefix, revision)
		return !isFound
	})
}
