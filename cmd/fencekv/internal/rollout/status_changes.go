package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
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
	keys := advice.NameKeys(c.Keys, c.MoreKeys)
	if keys == "" { // the node names only those of a listed change
		keys = l.nameKeys(c.Prefix, c.Revision)
	}
	return keys + ", " + verb + " " + advice.DescribeOrigin(c)
}
