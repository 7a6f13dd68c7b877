package trees

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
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
	_, err := cli.Interruptible(ctx, func() (any, error) { return nil, p.show(a, f) })
	return err
}

func (p *Plan) show(a *cli.App, f *Flags) error {
	d := &term.DiffText{Screen: a.ScreenOf(a.Stdout)}
	// A pipe gets all of a review. Only the log of a run in several parts is shortened there.
	long := d.Screen.IsTerminal() && len(p.Changes) > longPlan || !f.Dry && len(p.Changes) > fsm.MaxTxnOps
	if a.Flags.Output != cli.AsJSON {
		p.writeChanges(d, f.Revisions, long && !f.full)
	}
	switch at := cli.AtRevision(f.Revisions, p.Have.Revision); {
	case len(p.Changes) == 0 && len(p.Want.Tree) == 0:
		d.Line("", "", "no changes: there is nothing to compare with "+p.Have.Prefix)
	case len(p.Changes) == 0:
		d.Line("", "", "no changes: "+p.Have.Prefix+" already matches"+at)
	default:
		d.Line("", "", fmt.Sprintf("plan%s: %d to add, %d to update, %d to delete", at, p.Count(tree.Add), p.Count(tree.Update), p.Count(tree.Delete)))
	}
	err := ShowChanges(a, p.Have.Prefix, p.Changes, d)
	for _, note := range p.Want.Notes { // last, so that a long plan doesn't hide them
		cli.Notef(a, "%s\n", note)
	}
	return err
}

func (p *Plan) writeChanges(d *term.DiffText, revisions, shorten bool) {
	seen := map[tree.Kind]int{}
	for _, c := range p.Changes {
		if seen[c.Kind]++; shorten && seen[c.Kind] > shownOfKind {
			continue
		}
		c.Have.Position += cli.AtRevision(revisions && c.Kind != tree.Add, p.Have.revisions[c.Key])
		d.Change(p.Have.Prefix+c.Key, c)
		d.WriteByte('\n')
	}
	for _, kind := range []tree.Kind{tree.Add, tree.Update, tree.Delete} {
		if more := seen[kind] - shownOfKind; shorten && more > 0 {
			d.Line(term.Bold, "", fmt.Sprintf("... and %d more to %s, which --full shows", more, kind))
		}
	}
}
