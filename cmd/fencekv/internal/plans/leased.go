package plans

import (
	"context"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// NoteOverwritten names the keys that the plan adds, and that exist with a lease. A saved plan doesn't
// keep this, because such keys come and go.
func (p *Plan) NoteOverwritten(a *cli.App) {
	for _, c := range p.Changes {
		if _, live := p.Have.Leased[c.Key]; live && c.Kind == tree.Add {
			noteOverwritten(a, p.Have.Prefix+c.Key)
		}
	}
}

func noteOverwritten(a *cli.App, key string) {
	cli.Notef(a, "warning: %s is a key that expires, and this overwrites it with one that stays. A program that keeps it registered will write it again\n", term.Printable(key))
}

// NoteOthers names the hotfixes and locks that a plan would meet.
func (p *Plan) NoteOthers(ctx context.Context, a *cli.App, f *Flags) {
	if len(p.Changes) == 0 {
		return
	}
	if p.hotfixes != nil {
		p.noteHotfixes(ctx, a, f)
	}
	if f.HasNotes(a) {
		trees.NoteLocks(ctx, a, p.client, p.Have.Prefix)
	}
}

// RefreshLeased is Refresh for a plan that the user has agreed to. The changes stay as they are, and still
// fail if the tree has changed at their keys. But keys that expire may have come or gone there.
func (p *Plan) RefreshLeased(ctx context.Context, a *cli.App) error {
	if p.Count(tree.Add) == 0 || p.Have.IsCurrent(ctx, p.client) {
		return nil
	}
	now, err := trees.Read(ctx, p.client, p.Have.Prefix)
	if err != nil {
		return err
	}
	for _, c := range p.Changes {
		if _, exists := now.Values[c.Key]; exists || c.Kind != tree.Add {
			continue
		}
		if p.Have.Revisions[c.Key] == 0 && now.Revisions[c.Key] != 0 {
			noteOverwritten(a, p.Have.Prefix+c.Key)
		}
		p.Have.Revisions[c.Key] = now.Revisions[c.Key]
	}
	return nil
}

// DropExpired removes the keys from a plan of PlanDeletion that have expired since it was made.
func (p *Plan) DropExpired(ctx context.Context, a *cli.App, c *cli.Caller, f *Flags) error {
	if len(p.Have.Leased) == 0 {
		return nil
	}
	now, err := PlanDeletion(ctx, a, c, p.Have.Prefix, f)
	if err != nil {
		return err
	}
	p.Changes = slices.DeleteFunc(p.Changes, func(c tree.Change) bool {
		_, leased := p.Have.Leased[c.Key]
		return leased && now.Have.Revisions[c.Key] == 0
	})
	if len(p.Changes) == 0 {
		return fmt.Errorf("the keys have expired meanwhile, and %s has new ones\nNothing was deleted. Run the command again", p.Have.Prefix)
	}
	return nil
}

// checkTargets returns an error if the plan updates or deletes a key that is no part of the tree. A key
// with a TTL has replaced it, or 0.3.0 made the plan and took such a key for configuration.
func (p *Plan) checkTargets() error {
	for _, c := range p.Changes {
		if _, exists := p.Have.Values[c.Key]; !exists && c.Kind != tree.Add {
			return &trees.OutdatedError{
				Prefix: p.Have.Prefix, Advice: makeNewPlan,
				Wrong: fmt.Sprintf("the plan would %s %s, which expires or has expired", c.Kind, term.Printable(p.Have.Prefix+c.Key)),
			}
		}
	}
	return nil
}
