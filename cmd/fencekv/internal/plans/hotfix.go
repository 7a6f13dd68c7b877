package plans

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// ReplaceHotfixFlag names the keys whose hotfixes a plan may revert.
const ReplaceHotfixFlag = "replace-hotfix"

const (
	namedHotfixes = 10
	namedKeys     = 3 // of each change that a rollback replaces
)

// hotfixReport has what a plan does to the writes that may be hotfixes.
type hotfixReport struct {
	found     []*hotfix
	corrected []string // the keys that a rollback or a hotfix has written, because a failed rollout ends in one of those
	revision  uint64   // at which the plan has read its tree
}

// hotfix is the last write of a key that a plan changes. It is also a field of a change in JSON.
type hotfix struct {
	Verdict  verdict     `json:"verdict"`
	Refused  bool        `json:"refused"`
	Revision uint64      `json:"revision"`
	Author   string      `json:"author"`
	Person   wire.Person `json:"person,omitzero"`
	Reason   string      `json:"reason,omitempty"`
	At       string      `json:"at,omitempty"`

	key, name  string // with and without the prefix
	version    uint64 // see versionBeforeHotfix
	isApplied  bool   // by another author
	isPassword bool   // that the plan sets
	isRollback bool   // see isRolledBack
	isDeleted  bool   // by the plan
}

func (s *hotfixSearch) newHotfix(c tree.Change, v verdict, w keyWrite, past keyPast) *hotfix {
	return &hotfix{
		Verdict: v, Revision: w.Revision, Author: w.Author, Person: w.Person, Reason: w.Reason, At: w.At,
		key: s.Have.Prefix + c.Key, name: c.Key, version: past.versionBeforeHotfix(),
		isApplied: w.origin != history.ByHand, isPassword: past.setsPassword, isRollback: past.isRolledBack(s.prefix), isDeleted: past.deletes,
	}
}

// isCalled reports whether a value of ReplaceHotfixFlag covers the hotfix. An import can have too many to name, so
// its prefix stands for all but those of passwords.
func (h *hotfix) isCalled(key string, f *Flags) bool {
	isImportPrefix := f.IsImport && key+h.name == h.key && !h.isPassword
	return key == h.key || key == h.name || isImportPrefix
}

func (h *hotfix) byline() string {
	return fmt.Sprintf("by %s, %s%s", term.Printable(h.Person.As(h.Author)), h.At, term.Mark(h.Reason != "", ": "+term.Printable(h.Reason)))
}

// byName returns the hotfixes by their keys without the prefix. r may be nil.
func (r *hotfixReport) byName() map[string]*hotfix {
	named := map[string]*hotfix{}
	if r != nil {
		for _, h := range r.found {
			named[h.name] = h
		}
	}
	return named
}

func (p *Plan) replaceHotfixes(f *Flags) []string {
	if p.saved != nil {
		return p.saved.file.ReplaceHotfixes
	}
	return f.replaceHotfixes
}

// replaceableHotfixes returns the changed keys for which a saved plan carries ReplaceHotfixFlag, without the prefix.
// Whoever reviews the plan doesn't see the command line that has made it.
func (p *Plan) replaceableHotfixes() map[string]bool {
	if p.saved == nil {
		return nil
	}
	named, keys := p.saved.file.ReplaceHotfixes, map[string]bool{}
	for _, c := range p.Changes {
		if slices.Contains(named, c.Key) || slices.Contains(named, p.Have.Prefix+c.Key) {
			keys[c.Key] = true
		}
	}
	return keys
}

// CheckHotfixes sets Refused if the plan would revert a hotfix. It returns an error if it can't find out.
func (p *Plan) CheckHotfixes(ctx context.Context, a *cli.App, f *Flags) (err error) {
	if len(p.Changes) == 0 || p.Refused != nil {
		return nil
	}
	defer a.Progress.Show("looking for hotfixes under " + p.Have.Prefix)()
	if p.hotfixes, err = p.findHotfixes(ctx); err != nil {
		return failedCheck(err)
	}
	var refused []*hotfix
	for _, h := range p.hotfixes.found {
		h.Refused = h.Verdict.refuses() && !slices.ContainsFunc(p.replaceHotfixes(f), func(key string) bool { return h.isCalled(key, f) })
		if h.Refused {
			refused = append(refused, h)
		}
	}
	if len(refused) > 0 {
		p.Refused = p.refuseHotfixes(a, f, refused)
	}
	return nil
}

// CheckHotfixesAgain repeats CheckHotfixes under the lock. reviewed is the plan from before, and may be p itself.
func (p *Plan) CheckHotfixesAgain(ctx context.Context, a *cli.App, f *Flags, reviewed *Plan) error {
	earlier := reviewed.hotfixes
	if earlier == nil {
		return nil
	}
	since, err := p.client.Changes(ctx, p.Have.Prefix, client.AfterRevision(earlier.revision), client.Limit(1))
	if err != nil {
		return failedCheck(err)
	}
	if since.Complete && len(since.Changes) == 0 {
		p.hotfixes = earlier
		return nil
	}
	if err := p.CheckHotfixes(ctx, a, f); err != nil || p.Refused != nil {
		return err
	}
	for _, h := range p.hotfixes.byName() {
		if h.Verdict.refuses() && h.Revision > earlier.revision { // whoever gave the flag has not seen this one
			return &trees.OutdatedError{
				Prefix: p.Have.Prefix,
				Wrong:  fmt.Sprintf("%s has got another hotfix meanwhile, %s", term.Printable(h.key), h.byline()),
				Advice: "Nothing was applied. Check it before you run the command again.",
			}
		}
	}
	return nil
}

func failedCheck(err error) error {
	return fmt.Errorf("nothing was changed, because the search for hotfixes failed: %w", err)
}

// refuseHotfixes returns the error that names the hotfixes, and the ways on.
func (p *Plan) refuseHotfixes(a *cli.App, f *Flags, refused []*hotfix) error {
	what := "a hotfix"
	if len(refused) > 1 {
		what = fmt.Sprintf("the hotfixes of %d keys", len(refused))
	}
	would := "would"
	if !slices.ContainsFunc(refused, func(h *hotfix) bool { return h.Verdict == revertsHotfix }) {
		would = "may"
	}
	lines := []string{"this plan " + would + " revert " + what + ". Nothing was changed"}
	var commands, flags, rollbackFlags []string
	var patterns trees.Patterns
	for _, h := range refused[:min(len(refused), namedHotfixes)] {
		lines = append(lines, fmt.Sprintf("  %s: %s%s", term.Printable(h.key), h.byline(), h.remark()))
		flag := "--" + ReplaceHotfixFlag + " " + term.Printable(shell.Word(h.key))
		if h.isRollback { // a command would bring the bad value back, without stages
			rollbackFlags = append(rollbackFlags, flag)
			continue
		}
		flags = append(flags, flag)
		patterns = append(patterns, asPattern.Replace(h.name))
		if h.isPassword || h.Verdict == mayRevertHotfix { // the old value may have leaked, or is gone
			continue
		}
		command := a.Flags.Suggest("delete", h.key)
		if h.version != 0 {
			command = a.Flags.Suggest("rollback", h.key, cli.VersionName(h.version))
		}
		commands = append(commands, "  "+term.Printable(command))
	}
	if more := len(refused) - namedHotfixes; more > 0 {
		lines = append(lines, fmt.Sprintf("  ... and %d more, which fencekv diff --full shows", more))
	}
	pass := term.Mark(p.saved != nil, "make a new plan and ") + "pass"
	if rollbackFlags != nil {
		lines = append(lines, "After a rollback or an abort, revert the commits that it took back, until the files have the stored values.",
			"If their change has become safe, "+pass+":", "  "+strings.Join(rollbackFlags, " "))
	}
	lines = append(lines, "To keep a hotfix, put its value into the file, or make the same delete there.")
	if commands != nil {
		lines = slices.Concat(lines, []string{"To end the hotfix at once, without stages or a bake, roll it back:"}, commands)
	}
	if flags != nil {
		lines = append(lines, "To let the plan replace the hotfix, "+pass+":", "  "+strings.Join(flags, " "))
	}
	switch {
	case f.IsImport && len(refused) > namedHotfixes:
		lines = append(lines, "To let the import replace all but those of passwords, pass:", "  --"+ReplaceHotfixFlag+" "+term.Printable(shell.Word(p.Have.Prefix)))
	case !f.IsImport && patterns != nil:
		lines = append(lines, p.adviseExclude(f, patterns)...)
	}
	return errors.New(strings.Join(lines, "\n"))
}

// asPattern turns the name of a key into a pattern that matches only itself.
var asPattern = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// adviseExclude names the lasting way for keys that belong to people, and not to the files.
func (p *Plan) adviseExclude(f *Flags, patterns trees.Patterns) []string {
	const question = "If people set a key by hand, as with a feature flag, "
	wording := p.Want.Wording
	switch {
	case p.saved != nil: // it doesn't know whether it was made from a target
		return []string{question + `make a new plan with it in the target's "exclude", or with:`, "  " + patterns.AsExclude()}
	case f.Target != "":
		return []string{question + "add it to " + wording.Name("exclude") + ":", "  " + wording.Patterns(patterns)}
	}
	return []string{question + "leave it alone with:", "  " + patterns.AsExclude()}
}

// remark ends the line of a hotfix that refuses a plan.
func (h *hotfix) remark() string {
	switch {
	case h.Verdict == mayRevertPassword:
		return " (the store can't tell whether the plan has a new password or an old one)"
	case h.Verdict == mayRevertHotfix:
		return " (the store has forgotten what the files had before it)"
	case h.isRollback:
		return " (rolled back)"
	case h.isPassword:
		return " (the plan has an old password)"
	}
	return ""
}

// versionBeforeHotfix returns the version that ends a hotfix, or 0 if that takes a delete. It is the one that the
// plan returns to, unless that has failed a rollout.
func (k keyPast) versionBeforeHotfix() uint64 {
	planned := k.plannedIndex()
	if planned < 0 || k.deletes {
		return 0
	}
	for _, w := range k.writes[planned:] {
		switch {
		case w.hasFailed:
		case w.Deleted:
			return 0
		default:
			return w.Version
		}
	}
	return 0
}

// plannedIndex returns the position of the write from before the hotfix that the plan repeats, or -1.
func (k keyPast) plannedIndex() int {
	for i := k.lastWrite() + 1; i < len(k.writes); i++ {
		if k.writes[i].isPlanned {
			return i
		}
	}
	return -1
}

// isRolledBack reports whether somebody has taken back the write that the plan repeats, with a rollback or by hand.
func (k keyPast) isRolledBack(prefix prefixPast) bool {
	planned := k.plannedIndex()
	if planned < 0 {
		return false
	}
	isBack := k.isComplete && k.isAbsent // to the state from just before that write
	if planned+1 < len(k.writes) {
		isBack = k.writes[planned+1].isCurrent
	}
	if isBack && k.writes[planned].Revision > prefix.firstChange { // no commit precedes the first values
		return true
	}
	return slices.ContainsFunc(k.writes[:planned], func(w keyWrite) bool { return w.rollsBack(k.writes[planned]) })
}

// rollsBack reports whether w is a rollback that takes an earlier write back, and not only a hotfix after it.
func (w keyWrite) rollsBack(earlier keyWrite) bool {
	kind, number := history.ParseReason(w.Reason)
	switch {
	case kind == history.NoRollback, w.origin == history.ByUndo:
		return false
	case w.Version == earlier.Version+1: // whatever the number, because a change in parts has several revisions
		return true
	case kind == history.ToVersion:
		return number < earlier.Version
	case kind == history.ToRevision:
		return number < earlier.Revision
	}
	return number <= earlier.Revision
}

// Notes returns the App for notes about a plan that is yet to be written. It may hold them until NoteHeld.
func (f *Flags) Notes(a *cli.App) *cli.App {
	if f.Dry {
		return a
	}
	return f.held.Hold(a)
}

// NoteHeld prints the warnings that had to wait until the plan was written.
func (f *Flags) NoteHeld(a *cli.App) { f.held.Print(a) }

// NoteHotfixesSince names the hotfixes that have arrived after an earlier plan, while it waited for its lock.
func (p *Plan) NoteHotfixesSince(_ context.Context, a *cli.App, f *Flags, earlier *Plan) {
	known := earlier.hotfixes.byName()
	var edited, applied []string
	for _, h := range p.hotfixes.found {
		isKnown := known[h.name] != nil && known[h.name].Revision == h.Revision
		if h.Refused || isKnown {
			continue
		}
		line := fmt.Sprintf("  %s: %s (%s)", term.Printable(h.name), h.byline(), h.whyNotRefused())
		if h.isApplied {
			applied = append(applied, line)
		} else {
			edited = append(edited, line)
		}
	}
	noteReplaced(f.Notes(a), "what was changed by hand", edited)
	noteReplaced(f.Notes(a), "what another author has applied", applied)
}

// noteHotfixes warns of all hotfixes that the plan replaces, and of the failed values that it repeats.
func (p *Plan) noteHotfixes(ctx context.Context, a *cli.App, f *Flags) {
	p.NoteHotfixesSince(ctx, a, f, &Plan{})
	p.findFailedValues(ctx, p.hotfixes.corrected).Note(f.Notes(a), "plan")
	for _, key := range p.replaceHotfixes(f) { // left in a pipeline, such a key would revert the next hotfix
		if !slices.ContainsFunc(p.hotfixes.found, func(h *hotfix) bool { return h.isCalled(key, f) }) {
			cli.Notef(f.Notes(a), "warning: --replace-hotfix names %s, but this plan replaces no hotfix of that key\n", term.Printable(key))
		}
	}
}

// whyNotRefused ends the warning of a hotfix that a plan replaces.
func (h *hotfix) whyNotRefused() string {
	switch {
	case h.Verdict.refuses():
		return "--replace-hotfix allows it"
	case h.Verdict == changesPassword:
		return "only apply compares passwords"
	case h.Verdict == lacksHistory:
		return "its history is too short to compare"
	case h.Verdict == revertsOtherAuthor:
		return "the plan takes it back"
	case h.isDeleted:
		return "the file no longer has this key"
	}
	return "the file has a new value for it"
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

// NoteHotfixesOfRollback names the hotfixes that a rollback under prefix would replace. To take changes back is its
// purpose, so it names only those of people, and of principals that don't usually change the tree. It says nothing if
// it can't find out.
func NoteHotfixesOfRollback(ctx context.Context, a *cli.App, c *client.Client, prefix string, plan *client.RollbackPlan) {
	if len(plan.Keys) == 0 {
		return
	}
	newest, err := c.Changes(ctx, prefix, client.Limit(wire.MaxPage))
	if err != nil {
		return
	}
	sought, undone := map[string]bool{}, map[string]bool{}
	for _, k := range plan.Keys {
		sought[k.Key] = true
	}
	usual, usualSince := usualAuthor(newest.Changes)
	var lines []string
	for _, change := range newest.Changes {
		isUndo := history.OriginOf(writeOf(&change), history.Circumstances{}) == history.ByUndo
		var keys []string // whose last write this is, apart from undos and what they have undone
		for _, k := range change.Keys {
			if sought[k.Key] && !isUndo && !undone[k.Key] {
				keys = append(keys, term.Printable(strings.TrimPrefix(k.Key, prefix)))
				delete(sought, k.Key)
			}
			undone[k.Key] = isUndo
		}
		if more := len(keys) - namedKeys; more > 0 {
			keys = append(keys[:namedKeys], fmt.Sprint(more, " more"))
		}
		isUnusual := change.Author != usual && change.Revision > usualSince
		isHotfix := change.Person.ID != "" || isUnusual
		if isHotfix && len(keys) > 0 {
			h := hotfix{Author: change.Author, Person: change.Person, Reason: change.Reason, At: change.At}
			lines = append(lines, fmt.Sprintf("  %s: %s", strings.Join(keys, ", "), h.byline()))
		}
	}
	noteReplaced(a, "what the following authors have changed", lines)
}

// usualAuthor returns the principal with the most changes, and the revision of its first one. In a tie, the one
// that began earlier wins. changes has the newest first.
func usualAuthor(changes []wire.TreeChange) (usual string, since uint64) {
	counts := map[string]int{}
	most := 0
	for _, change := range changes {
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
