// Package plans compares trees of keys, and shows, checks, saves and applies their differences.
package plans

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/runs"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treecheck"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Flags are the flags of diff, apply and import.
type Flags struct {
	treefile.Flags
	full      bool
	Prune     bool
	Revisions bool
	Holder    string   // that the lock will probably have; its name counts towards quotas
	Strategy  Strategy // for a saved plan; nil without a target

	replaceHotfixes []string
	acceptedFiles   []string
	held            cli.HeldNotes

	// Only apply and import have these.
	Dry    bool
	Reason string
	Wait   time.Duration

	Run      runs.Run // only apply has it
	IsImport bool

	// Only delete has these.
	Options []client.WriteOption // for each transaction
	OnPart  func(wire.Receipt)   // is called after each
}

func (f *Flags) Define(cmd *cobra.Command) {
	f.Flags.Define(cmd)
	f.DefineFull(cmd)
	cmd.Flags().BoolVar(&f.Prune, "prune", false, "delete the keys under PREFIX/ that are not in FILE")
	cmd.Flags().BoolVar(&f.Revisions, "revisions", false, "also show the store's revisions")
}

// Plan has the changes that turn the keys in the store into those of a file.
type Plan struct {
	Have    *trees.Tree
	Want    treefile.Tree
	Changes []tree.Change
	Refused error // why the changes would be refused; only a review and CheckHotfixes set it

	client *client.Client
	source treefile.Tree // Want without the notes and kinds of this plan
	mask   mask          // nil until it is read
	saved  *Saved        // nil unless the plan comes from diff --out
	done   progress      // of the saved plan; Changes has the rest

	byFolder bool // Split keeps folders whole where it can

	path     string          // of the file, for mistakes
	whole    map[string]bool // the trees with a schema, if Split would divide one
	reviewed bool            // and the lock can't change the result

	lacksOnlySpace bool // see LacksOnlySpace

	hotfixes     *hotfixReport // nil unless CheckHotfixes has looked for them
	fileWarnings []string      // unlike the notes of Want, they are not saved
}

// Refresh returns the plan for the keys that the store has now.
func (p *Plan) Refresh(ctx context.Context, f *Flags) (next *Plan, err error) {
	switch {
	case p.Have.IsCurrent(ctx, p.client):
		return p, nil
	case p.saved != nil:
		next, err = p.saved.plan(ctx, p.client)
	default:
		next, err = New(ctx, p.client, p.source, p.Have.Prefix, f.Prune)
	}
	if err != nil {
		return nil, err
	}
	next.path, next.whole = p.path, p.whole
	next.reviewed = p.reviewed && maps.Equal(p.Have.Revisions, next.Have.Revisions)
	return next, nil
}

// RefreshChecked is Refresh under the lock. It repeats those checks of the review that the lock doesn't
// make. The review of a plan without changes had nothing to check, so then it makes all of them.
func (p *Plan) RefreshChecked(ctx context.Context, a *cli.App, c *cli.Caller, f *Flags) (*Plan, error) {
	next, err := p.Refresh(ctx, f)
	if err != nil {
		return nil, err
	}
	if len(p.Changes) == 0 && len(next.Changes) > 0 {
		next.Refused = checkPlan(ctx, c, p.path, next, f)
		p.hotfixes = &hotfixReport{revision: p.Have.Revision}
	}
	return next, next.CheckHotfixesAgain(ctx, a, f, p)
}

// New compares w with the keys under prefix.
func New(ctx context.Context, c *client.Client, w treefile.Tree, prefix string, prune bool) (*Plan, error) {
	have, err := trees.Read(ctx, c, prefix)
	if err != nil {
		return nil, err
	}
	p, err := cli.Interruptible(ctx, func() (*Plan, error) {
		p := &Plan{Have: have, Want: w, client: c, source: w}
		p.Changes, p.Want.Kinds, p.Want.Notes = findChanges(w, have, prune)
		p.fileWarnings = treecheck.WarnOfFiles(w, have, p.Changes, prune)
		if prune {
			p.Want.Notes = append(p.Want.Notes, treecheck.NoteAccepted(w, have, p.Changes)...)
			if err := treecheck.CheckPrune(w, have, p.Changes); err != nil {
				return p, err
			}
		}
		return p, cmp.Or(treecheck.CheckSpelling(w, have, p.Changes), treecheck.CheckMeanings(w, have, p.Changes))
	})
	if err != nil {
		return nil, err
	}
	return p, p.dropSettled(ctx, c)
}

// Review returns the plan for w, and asks the store whether it would accept it. If w has mistakes,
// the plan would be incomplete. The error then lists them, together with those that the store finds.
func Review(ctx context.Context, c *cli.Caller, w treefile.Tree, path, prefix string, f *Flags) (*Plan, error) {
	if w.Mistakes != nil && len(w.Tree) == 0 {
		return nil, w.Mistakes
	}
	w.Accept(f.acceptedFiles, f.Target)
	p, err := New(ctx, c.Client, w, prefix, f.Prune && w.Mistakes == nil)
	var found treefile.Mistakes
	if err == nil {
		p.Refused = checkPlan(ctx, c, path, p, f)
		found, _ = errors.AsType[treefile.Mistakes](p.Refused)
	}
	if w.Mistakes != nil {
		return nil, append(found, w.Mistakes...)
	}
	return p, err
}

// IsSaved reports whether the plan comes from diff --out.
func (p *Plan) IsSaved() bool { return p.saved != nil }

func (p *Plan) Count(kind tree.Kind) int { return countKind(p.Changes, kind) }
