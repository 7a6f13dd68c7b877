package plans

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	searchedChanges  = 1_000 // the newest of a tree, so that one request is enough
	searchedVersions = 3     // of each key, before its current one
	maxValueReads    = 20    // for all keys together, so that a large plan stays quick
	namedHotfixes    = 10
	namedKeys        = 3 // of each hotfix
)

// NoteHotfixesSince names the hotfixes that have arrived after an earlier plan, while it waited for its lock.
func (p *Plan) NoteHotfixesSince(ctx context.Context, a *cli.App, f *Flags, earlier *Plan) {
	switch {
	case p.hotfixes != nil:
		p.noteReport(f.notes(a), earlier.hotfixes)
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

// noteHotfixes prints the report of CheckHotfixes. A plan without one has to guess.
func (p *Plan) noteHotfixes(ctx context.Context, a *cli.App, after uint64) {
	u := &undoing{plan: p, planned: make(map[string]*tree.Change, len(p.Changes))}
	search := hotfixSearch{client: p.client, prefix: p.Have.Prefix, after: after, replaced: map[string]bool{}}
	for i, c := range p.Changes {
		if !changesOnlyKind(c) {
			u.planned[p.Have.Prefix+c.Key] = &p.Changes[i]
			search.replaced[p.Have.Prefix+c.Key] = true
		}
	}
	if p.hotfixes != nil {
		p.noteReport(a, nil)
		search.corrected = p.hotfixes.corrected
	} else {
		search.note(ctx, a, u.undoes)
	}
	u.findFailedValues(ctx, search.corrected).Note(a, "plan")
}

// NoteHotfixesOfRollback names the hotfixes that a rollback under prefix would replace. To undo is its purpose,
// so that alone makes no change a hotfix.
func NoteHotfixesOfRollback(ctx context.Context, a *cli.App, c *client.Client, prefix string, plan *client.RollbackPlan) {
	search := hotfixSearch{client: c, prefix: prefix, replaced: make(map[string]bool, len(plan.Keys))}
	for _, k := range plan.Keys {
		search.replaced[k.Key] = true
	}
	search.note(ctx, a, func(context.Context, replacedChange) bool { return false })
}

// hotfixSearch looks for hotfixes among the last changes of some keys. Every plan replaces earlier changes, so a
// warning of all would mean nothing. A change is a hotfix in these cases:
//
//  1. A person has made it.
//  2. Its author is not the principal that usually changes the tree.
//  3. The plan undoes it, so the plan's source doesn't know of it. This needs no credentials.
//
// A change that was undone or aborted is skipped, together with its undo. Targets of version 2 don't guess, see
// judgeHotfix.
type hotfixSearch struct {
	client   *client.Client
	prefix   string
	after    uint64          // earlier changes are not named
	replaced map[string]bool // the keys of the plan whose last change is not found yet

	// corrected gets the keys that a rollback or a hotfix has written, because a failed rollout ends in one of those.
	corrected []string
}

// replacedChange is the last change of some keys of a plan.
type replacedChange struct {
	*wire.TreeChange
	replaced    []wire.ChangedKey
	followsPlan bool // an earlier change of the tree may have been a plan
}

// note names the hotfixes, with their authors and reasons. It says nothing if it can't find out.
func (s *hotfixSearch) note(ctx context.Context, a *cli.App, undoes func(context.Context, replacedChange) bool) {
	if len(s.replaced) == 0 {
		return
	}
	history, err := s.client.Changes(ctx, s.prefix, client.Limit(searchedChanges), client.IncludeLeased(false))
	if err != nil {
		return
	}
	usual, usualSince := usualAuthor(history.Changes)
	firstFenced := firstFencedRevision(history)
	var lines []string
	var hotfixes []replacedChange
	undone := findUndone(history.Changes)
	for i := range history.Changes {
		change := s.takeKeys(&history.Changes[i], undone)
		if change.Rollback && change.Revision > s.after {
			s.corrected = append(s.corrected, keysOf(change.Keys)...)
		}
		if len(change.replaced) == 0 || change.Revision <= s.after {
			continue
		}
		isUnusual := change.Author != usual && change.Revision > usualSince
		change.followsPlan = change.Revision > firstFenced
		if change.Person.ID != "" || isUnusual || undoes(ctx, change) {
			lines = append(lines, change.describe(s.prefix))
			hotfixes = append(hotfixes, change)
			s.corrected = append(s.corrected, keysOf(change.replaced)...)
		}
	}
	noteReplaced(a, describeAuthors(hotfixes, usual), lines)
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
		write := keyWrite{ValueMeta: wire.ValueMeta{Token: change.Token, Holder: change.Holder, Reason: change.Reason}}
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

// describeAuthors says whose changes a plan replaces. Only sign-on shows that an author is a person.
func describeAuthors(hotfixes []replacedChange, usual string) string {
	allAre := func(test func(replacedChange) bool) bool {
		return !slices.ContainsFunc(hotfixes, func(c replacedChange) bool { return !test(c) })
	}
	switch {
	case allAre(func(c replacedChange) bool { return c.Person.ID != "" }):
		return "what people have changed"
	case allAre(func(c replacedChange) bool { return c.Author == wire.Anonymous }):
		return "what callers without a credential have changed"
	case allAre(func(c replacedChange) bool { return c.Author == usual && c.Person.ID == "" }):
		return fmt.Sprintf("what %s, the usual author of this prefix, has changed", term.Printable(usual))
	}
	return "what the following authors have changed"
}

// takeKeys must get the newest change first.
func (s *hotfixSearch) takeKeys(change *wire.TreeChange, undone map[wire.ChangedKey]bool) replacedChange {
	found := replacedChange{TreeChange: change}
	for _, k := range change.Keys {
		if s.replaced[k.Key] && !undone[k] {
			found.replaced = append(found.replaced, k)
			delete(s.replaced, k.Key)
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

// firstFencedRevision returns the revision of the oldest change with a token, which every plan has. It returns 0
// if older changes were not listed.
func firstFencedRevision(history *client.Changes) uint64 {
	if history.Next != 0 {
		return 0
	}
	first := uint64(math.MaxUint64)
	for _, change := range history.Changes {
		if change.Token != 0 {
			first = change.Revision
		}
	}
	return first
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

// undoing finds out which changes a plan takes back.
type undoing struct {
	plan    *Plan
	planned map[string]*tree.Change // by the whole key
	reads   int                     // of earlier values, so far
}

// undoes reports whether the plan returns a key to a state from before a change. To delete keys is routine, so
// that counts only if they were added after a plan, and nothing remains of that change.
func (u *undoing) undoes(ctx context.Context, change replacedChange) bool {
	isWhole := len(change.replaced) == len(change.Keys)
	for _, k := range change.replaced {
		planned := u.planned[k.Key]
		switch {
		case planned.Kind == tree.Add && k.Action == wire.ActionDelete:
			return true
		case planned.Kind == tree.Delete && k.Action == wire.ActionAdd && change.followsPlan && isWhole:
			return true
		case planned.Kind == tree.Update && u.hadValue(ctx, k, planned):
			return true
		}
	}
	return false
}

// hadValue reports whether a key had its planned value shortly before a version. A hotfix may have taken several
// tries.
func (u *undoing) hadValue(ctx context.Context, k wire.ChangedKey, planned *tree.Change) bool {
	if k.Version < 2 || !u.mayReadEarlier(ctx, planned) {
		return false
	}
	for back := uint64(1); back <= searchedVersions && back < k.Version && u.reads < maxValueReads; back++ {
		u.reads++
		earlier, err := u.plan.client.Get(ctx, k.Key, client.AtVersion(k.Version-back))
		if err != nil {
			return false
		}
		if bytes.Equal(earlier.Value, planned.Want.Data) {
			return true
		}
	}
	return false
}

// mayReadEarlier limits the reads of earlier values. It allows none of a password, which the audit log would record.
func (u *undoing) mayReadEarlier(ctx context.Context, planned *tree.Change) bool {
	if u.reads >= maxValueReads {
		return false
	}
	hidden, err := u.plan.readMask(ctx)
	if err != nil {
		u.reads = maxValueReads // give up
		return false
	}
	return !hidden[planned.Key]
}
