package plans

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/internal/text/shell"
)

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
	for since := k.writes[:planned]; len(since) > 0; since = since[1:] {
		if beginsWithUndo(since) { // that has taken back another write
			since = since[1:]
		} else if since[0].rollsBack(k.writes[planned]) {
			return true
		}
	}
	return false
}

// rollsBack reports whether w is a rollback that takes an earlier write back, and not only a hotfix after it.
func (w keyWrite) rollsBack(earlier keyWrite) bool {
	kind, number := history.ParseReason(w.Reason)
	switch {
	case kind == history.NoRollback:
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
		if h.isPassword { // the old one may have leaked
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
		lines = slices.Concat(lines, []string{"To end it at once, without stages or a bake, roll it back:"}, commands)
	}
	if flags != nil {
		lines = append(lines, "To let the plan replace it, "+pass+":", "  "+strings.Join(flags, " "))
	}
	if patterns != nil {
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
	case h.isRollback:
		return " (rolled back)"
	case h.isPassword:
		return " (the plan has an old password)"
	}
	return ""
}
