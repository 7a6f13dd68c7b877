package plans

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	searchedChanges = 1_000 // the newest of a tree, so that one request is enough
	searchedKeys    = 200   // for a plan that only warns, so that a large import stays quick
	namedHotfixes   = 10
	namedKeys       = 3 // of each hotfix
)

// NoteHotfixesSince names the hotfixes that have arrived after an earlier plan, while it waited for its lock.
func (p *Plan) NoteHotfixesSince(ctx context.Context, a *cli.App, f *Flags, earlier *Plan) {
	switch {
	case p.hotfixes != nil:
		known := earlier.hotfixes.byName()
		p.noteReport(f.notes(a), p.hotfixes, func(h *hotfix) bool { return known[h.name] == nil || known[h.name].Revision != h.Revision })
	case !maps.Equal(p.Have.Revisions, earlier.Have.Revisions):
		p.noteHotfixes(ctx, f.notes(a), earlier.Have.Revision)
	}
}

// notes returns the App for the warnings of hotfixes and files. It may hold them until NoteHeld.
func (f *Flags) notes(a *cli.App) *cli.App {
	if f.Dry {
		return a
	}
	return f.held.Hold(a)
}

// NoteHeld prints the warnings that had to wait until the plan was written.
func (f *Flags) NoteHeld(a *cli.App) { f.held.Print(a) }

// noteHotfixes names the hotfixes after a revision, and the failed values that the plan repeats. For a plan that
// CheckHotfixes has not seen, it says nothing if it can't find out.
func (p *Plan) noteHotfixes(ctx context.Context, a *cli.App, after uint64) {
	report := p.hotfixes
	if report == nil {
		var err error
		if report, err = p.findHotfixes(ctx, searchedKeys); err != nil {
			return
		}
	}
	p.noteReport(a, report, func(h *hotfix) bool { return h.Revision > after })
	p.findFailedValues(ctx, report.corrected).Note(a, "plan")
}

// NoteHotfixesOfRollback names the hotfixes that a rollback under prefix would replace. To take changes back is its
// purpose, so it names only those of people, and of principals that don't usually change the tree. It says nothing if
// it can't find out.
func NoteHotfixesOfRollback(ctx context.Context, a *cli.App, c *client.Client, prefix string, plan *client.RollbackPlan) {
	if len(plan.Keys) == 0 {
		return
	}
	history, err := c.Changes(ctx, prefix, client.Limit(searchedChanges))
	if err != nil {
		return
	}
	sought := make(map[string]bool, len(plan.Keys))
	for _, k := range plan.Keys {
		sought[k.Key] = true
	}
	usual, usualSince := usualAuthor(history.Changes)
	undone := findUndone(history.Changes)
	var lines []string
	var hotfixes []replacedChange
	for i := range history.Changes {
		change := takeKeys(&history.Changes[i], sought, undone)
		isUnusual := change.Author != usual && change.Revision > usualSince
		if len(change.replaced) > 0 && (change.Person.ID != "" || isUnusual) {
			lines = append(lines, change.describe(prefix))
			hotfixes = append(hotfixes, change)
		}
	}
	noteReplaced(a, describeAuthors(hotfixes), lines)
}

// replacedChange is the last change of some keys of a rollback.
type replacedChange struct {
	*wire.TreeChange
	replaced []wire.ChangedKey
}

// noteReplaced prints the warning of hotfixes, unless lines is empty.
func noteReplaced(a *cli.App, what string, lines []string) {
	if more := len(lines) - namedHotfixes; more > 0 {
		lines = append(lines[:namedHotfixes], fmt.Sprintf("  ... and %d more, which fencekv history shows", more))
	}
	if len(lines) > 0 {
		cli.Notef(a, "warning: this plan replaces %s:\n", what)
		cli.NoteLines(a, lines)
	}
}

// findUndone returns the writes that a rollout has undone, and those of the undos. changes has the newest first.
func findUndone(changes []wire.TreeChange) map[wire.ChangedKey]bool {
	type undo struct {
		key   wire.ChangedKey
		write keyWrite
	}
	undone, next := map[wire.ChangedKey]bool{}, map[string]undo{}
	for _, change := range changes {
		write := keyWrite{ValueMeta: wire.ValueMeta{
			Token: change.Token, Holder: change.Holder, Reason: change.Reason, RequestID: change.RequestID, Author: change.Author, Person: change.Person,
		}}
		for _, k := range change.Keys {
			later, found := next[k.Key]
			delete(next, k.Key)
			if found && isUndoOf(write, later.write) {
				undone[k], undone[later.key] = true, true
			} else if change.Rollback {
				next[k.Key] = undo{k, write}
			}
		}
	}
	return undone
}

// describeAuthors says whose changes a rollback replaces. Only sign-on shows that an author is a person.
func describeAuthors(hotfixes []replacedChange) string {
	allAre := func(test func(replacedChange) bool) bool {
		return !slices.ContainsFunc(hotfixes, func(c replacedChange) bool { return !test(c) })
	}
	switch {
	case allAre(func(c replacedChange) bool { return c.Person.ID != "" }):
		return "what people have changed"
	case allAre(func(c replacedChange) bool { return c.Author == wire.Anonymous }):
		return "what callers without a credential have changed"
	}
	return "what the following authors have changed"
}

// takeKeys removes the keys of a change from sought. It must get the newest change first.
func takeKeys(change *wire.TreeChange, sought map[string]bool, undone map[wire.ChangedKey]bool) replacedChange {
	found := replacedChange{TreeChange: change}
	for _, k := range change.Keys {
		if sought[k.Key] && !undone[k] {
			found.replaced = append(found.replaced, k)
			delete(sought, k.Key)
		}
	}
	return found
}

// usualAuthor returns the principal with the most changes, and the revision of its first one. In a tie, the one
// that began earlier wins. history has the newest first.
func usualAuthor(history []wire.TreeChange) (usual string, since uint64) {
	counts := map[string]int{}
	most := 0
	for _, change := range history {
		if change.Person.ID != "" {
			continue
		}
		counts[change.Author]++
		if counts[change.Author] >= most {
			most = counts[change.Author]
			usual = change.Author
			since = change.Revision
		}
	}
	return usual, since
}

func (c replacedChange) describe(prefix string) string {
	var keys []string
	for _, k := range c.replaced[:min(len(c.replaced), namedKeys)] {
		keys = append(keys, term.Printable(strings.TrimPrefix(k.Key, prefix)))
	}
	if more := len(c.replaced) - namedKeys; more > 0 {
		keys = append(keys, fmt.Sprint(more, " more"))
	}
	return fmt.Sprintf("  %s: by %s, %s%s", strings.Join(keys, ", "),
		term.Printable(c.Person.As(c.Author)), c.At, term.Mark(c.Reason != "", ": "+term.Printable(c.Reason)))
}
