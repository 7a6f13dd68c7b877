package plans

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ReplaceHotfixFlag names the keys whose hotfixes a plan may revert.
const ReplaceHotfixFlag = "replace-hotfix"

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

// hotfixReport has what a plan does to the writes that may be hotfixes.
type hotfixReport struct {
	found     []*hotfix
	corrected []string // the keys that a rollback or a hotfix has written, because a failed rollout ends in one of those
	revision  uint64   // of the store when it was read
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

func newHotfix(prefix string, c tree.Change, v verdict, w keyWrite, past keyPast) *hotfix {
	h := &hotfix{Verdict: v, Revision: w.Revision, Author: w.Author, Person: w.Person, Reason: w.Reason, At: w.At, key: prefix + c.Key, name: c.Key}
	h.version, h.isApplied, h.isDeleted = past.versionBeforeHotfix(), w.origin != byHand, past.deletes
	h.isPassword = past.isPassword && !past.deletes
	return h
}

func (h *hotfix) isCalled(key string) bool { return key == h.key || key == h.name }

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

// CheckHotfixes sets Refused if the plan would revert a hotfix. It returns an error if it can't find out.
func (p *Plan) CheckHotfixes(ctx context.Context, a *cli.App, f *Flags) (err error) {
	if len(p.Changes) == 0 || p.Refused != nil {
		return nil
	}
	defer a.Progress.Show("looking for hotfixes under " + p.Have.Prefix)()
	if p.hotfixes, err = p.findHotfixes(ctx, math.MaxInt); err != nil {
		return failedCheck(err)
	}
	var refused []*hotfix
	for _, h := range p.hotfixes.found {
		h.Refused = h.Verdict.refuses() && !slices.ContainsFunc(p.replaceHotfixes(f), h.isCalled)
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
	unchanged, err := pastReader{plan: p}.isUnchangedSince(ctx, earlier.revision)
	if err != nil {
		return failedCheck(err)
	}
	// A change between the reads of the tree and of its history gives the plan other keys.
	if unchanged && p.hasKeysOf(reviewed) {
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

func (p *Plan) hasKeysOf(other *Plan) bool {
	return slices.EqualFunc(p.Changes, other.Changes, func(a, b tree.Change) bool { return a.Key == b.Key })
}

func failedCheck(err error) error {
	return fmt.Errorf("nothing was changed, because the search for hotfixes failed: %w", err)
}

// whyNotRefused ends the warning of a hotfix that a plan replaces.
var whyNotRefused = map[verdict]string{
	revertsHotfix:      "the plan takes it back",
	mayRevertPassword:  "the plan may have an old password",
	setsNewValue:       "the file has a new value for it",
	changesPassword:    "only apply compares passwords",
	lacksHistory:       "its history is too short to compare",
	revertsOtherAuthor: "the plan takes it back",
}

// noteReport warns of the hotfixes of a report that don't refuse the plan, and are news.
func (p *Plan) noteReport(a *cli.App, report *hotfixReport, isNews func(*hotfix) bool) {
	var edited, applied []string
	for _, h := range report.found {
		if h.Refused || !isNews(h) {
			continue
		}
		why := whyNotRefused[h.Verdict]
		switch {
		case h.Verdict == setsNewValue && h.isDeleted:
			why = "the file no longer has this key"
		case h.Verdict.refuses() && report == p.hotfixes:
			why = "--replace-hotfix allows it"
		}
		line := fmt.Sprintf("  %s: %s (%s)", term.Printable(h.name), h.byline(), why)
		if h.isApplied {
			applied = append(applied, line)
		} else {
			edited = append(edited, line)
		}
	}
	noteReplaced(a, "what was changed by hand", edited)
	noteReplaced(a, "what another author has applied", applied)
}

// noteUnusedKeys warns of the keys of ReplaceHotfixFlag that make no difference. Left in a pipeline, they would
// revert the next hotfix.
func (p *Plan) noteUnusedKeys(a *cli.App, f *Flags) {
	for _, key := range p.replaceHotfixes(f) {
		if !slices.ContainsFunc(p.hotfixes.found, func(h *hotfix) bool { return h.isCalled(key) }) {
			cli.Notef(a, "warning: --replace-hotfix names %s, but this plan replaces no hotfix of that key\n", term.Printable(key))
		}
	}
}
