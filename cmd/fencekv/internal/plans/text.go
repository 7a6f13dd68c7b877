package plans

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treecheck"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

const (
	longPlan    = 100 // changes that somebody still reads on a terminal
	shownOfKind = 20  // changes of each kind in a shortened plan, so that adds can't hide deletes
)

// DefineFull defines the flag of Show.
func (f *Flags) DefineFull(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.full, "full", false, "show every change of a long plan")
}

// Show prints the plan for a review. It shortens a long one, unless --full is given.
// It returns as soon as ctx ends, also if nobody reads the output.
func (p *Plan) Show(ctx context.Context, a *cli.App, f *Flags) error {
	m, err := p.readMask(ctx)
	if err == nil {
		_, err = cli.Interruptible(ctx, func() (any, error) { return nil, p.show(a, m, f) })
	}
	return err
}

// readMask returns the keys that are writeOnly now, here or in the source, or were when the plan was saved.
func (p *Plan) readMask(ctx context.Context) (_ mask, err error) {
	if p.mask == nil {
		if p.mask, err = readMask(ctx, p.client, p.Changes, p.prefixes()...); err == nil && p.saved != nil {
			for key, isWriteOnly := range p.saved.mask() {
				p.mask.add(key, isWriteOnly)
			}
		}
	}
	return p.mask, err
}

// prefixes returns the prefix of the plan, and that of its source if it is a copy.
func (p *Plan) prefixes() []string {
	if p.Want.Origin == "" {
		return []string{p.Have.Prefix}
	}
	return []string{p.Have.Prefix, p.Want.Origin}
}

func (p *Plan) show(a *cli.App, m mask, f *Flags) error {
	shown := &Comparison{Prefix: p.Have.Prefix, Changes: p.Changes, hidden: m.conceal(p.Changes, p.prefixes()...), kinds: kindPair{p.Have.Kinds, p.Want.Kinds}, hotfixes: p.hotfixes.byName()}
	shown.replaceable = p.replaceableHotfixes()
	if f.Revisions && p.Have.Revisions != nil {
		shown.Changes = slices.Clone(p.Changes)
		for i, c := range p.Changes {
			shown.Changes[i].Have.Position += cli.AtRevision(c.Kind != tree.Add, p.Have.Revisions[c.Key])
		}
	}
	d := &term.DiffText{Screen: a.ScreenOf(a.Stdout)}
	// A pipe gets all of a review. Only the log of a run in several parts is shortened there.
	long := d.Screen.IsTerminal() && len(p.Changes) > longPlan || !f.Dry && len(p.Changes) > fsm.MaxTxnOps
	if a.Flags.Output != cli.AsJSON {
		shown.write(d, long && !f.full)
		for _, key := range slices.Sorted(maps.Keys(shown.replaceable)) {
			d.Line(term.Bold, "", "--replace-hotfix: this plan may replace a hotfix of "+term.Printable(p.Have.Prefix+key))
		}
	}
	switch at := cli.AtRevision(f.Revisions, p.Have.Revision); {
	case len(p.Changes) > 0:
		d.Line("", "", "plan"+at+": "+CountChanges(p.Changes))
	case p.done.changes > 0:
		d.Line("", "", "no changes: "+p.Applied())
	case len(p.Want.Tree) == 0 && p.saved == nil:
		d.Line("", "", "no changes: there is nothing to compare with "+p.Have.Prefix)
	default:
		d.Line("", "", "no changes: "+p.Have.Prefix+" already matches"+at)
	}
	err := shown.print(a, d)
	if len(p.Changes) > 0 && p.done.changes > 0 {
		cli.Notef(a, "%s, and this is the rest\n", p.Applied())
	}
	cli.NoteLines(a, treecheck.ExplainNotes(a.ScreenOf(a.Stderr), p.Want.Notes)) // last, so that a long plan doesn't hide them
	p.NoteFiles(a, f)
	p.NoteOverwritten(a)
	if !f.Prune && f.HasNotes(a) {
		p.noteUnpruned(a, f)
	}
	return err
}

// NoteFiles warns of the files that may be broken or misplaced. It may hold the warnings until NoteHeld.
func (p *Plan) NoteFiles(a *cli.App, f *Flags) {
	notes := f.Notes(a)
	cli.NoteLines(notes, treecheck.ExplainNotes(notes.ScreenOf(notes.Stderr), p.fileWarnings))
}

// HasNotes reports whether stderr may have notes. With -o json, only a review has them. Other runs may end with
// a refusal, which must be all that they print there.
func (f *Flags) HasNotes(a *cli.App) bool { return f.Dry || a.Flags.Output != cli.AsJSON }

// noteUnpruned counts the keys that stay although the source lacks them.
func (p *Plan) noteUnpruned(a *cli.App, f *Flags) {
	remedy := "use apply --prune"
	if f.Target != "" {
		remedy = "set prune: true"
	}
	if keys := findUnpruned(p.source, p.Have, p.Changes); len(keys) > 0 {
		cli.Notef(a, "note: the store has %s that the source lacks, such as %s. If all such keys are obsolete, %s\n",
			term.CountOf(len(keys), "key"), textfile.Quote(p.Have.Prefix+keys[0]), remedy)
	}
}

// Applied says that a saved plan was applied before, or a part of it. Otherwise it returns "".
func (p *Plan) Applied() string {
	if p.done.changes == 0 {
		return ""
	}
	return fmt.Sprintf("%s was already applied at revision %d", p.saved.appliedPart(p.done), p.done.revision)
}

func (c *Comparison) writeChange(d *term.DiffText, change tree.Change) {
	if change.Kind == tree.Update && change.Have.Equal(change.Want) {
		d.Change(c.Prefix+change.Key, change) // only its heading, so there is nothing to hide
	} else {
		d.Change(c.Prefix+change.Key, c.hidden.hide(change))
	}
	c.kinds.write(d, change)
	if h := c.hotfixes[change.Key]; h != nil && h.Verdict == revertsHotfix {
		d.Line(term.Bold, "!", "this reverts a hotfix "+h.byline())
	}
}

func (c *Comparison) write(d *term.DiffText, shorten bool) {
	seen := map[tree.Kind]int{}
	for _, change := range c.Changes {
		if seen[change.Kind]++; shorten && seen[change.Kind] > shownOfKind {
			continue
		}
		c.writeChange(d, change)
		d.WriteByte('\n')
	}
	for _, kind := range []tree.Kind{tree.Add, tree.Update, tree.Delete} {
		if more := seen[kind] - shownOfKind; shorten && more > 0 {
			d.Line(term.Bold, "", fmt.Sprintf("... and %d more to %s, which --full shows", more, kind))
		}
	}
}
