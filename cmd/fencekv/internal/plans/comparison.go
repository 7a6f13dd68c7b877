package plans

import (
	"context"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Comparison has the differences between two stored trees.
type Comparison struct {
	Prefix  string // of both trees; empty if they have different ones
	Changes []tree.Change
	Summary string // the last line
	mask    mask
}

// Compare returns the changes that lead from one tree to another.
func Compare(ctx context.Context, c *client.Client, from, to *trees.Tree) (*Comparison, error) {
	changes := tree.Compare(from.Values, to.Values, true)
	if from.Prefix == to.Prefix {
		return newComparison(ctx, c, from.Prefix, changes)
	}
	for i, change := range changes { // versions of different keys say nothing
		changes[i].Have.Position = term.Mark(change.Kind != tree.Add, from.Prefix)
		changes[i].Want.Position = term.Mark(change.Kind != tree.Delete, to.Prefix)
	}
	m, err := readMask(ctx, c, changes, from.Prefix, to.Prefix)
	return &Comparison{Changes: changes, mask: m, Summary: fmt.Sprintf("%d different, %d only in %s, %d only in %s",
		countKind(changes, tree.Update), countKind(changes, tree.Delete), from.Prefix, countKind(changes, tree.Add), to.Prefix)}, err
}

// CompareKeys is Compare for the keys of a diff with values.
func CompareKeys(ctx context.Context, c *client.Client, prefix string, keys []wire.KeyDiff) (*Comparison, error) {
	sides := [2]tree.Tree{{}, {}}
	for _, k := range keys {
		for i, v := range []*wire.KeyVersion{k.Old, k.New} {
			if v == nil {
				continue
			}
			data, err := v.Bytes()
			if err != nil {
				return nil, fmt.Errorf("read value of %s: %w", term.Printable(k.Key), err)
			}
			sides[i][strings.TrimPrefix(k.Key, prefix)] = tree.Value{Data: data, ContentType: v.ContentType, Position: cli.VersionName(v.Version)}
		}
	}
	return newComparison(ctx, c, prefix, tree.Compare(sides[0], sides[1], true))
}

func newComparison(ctx context.Context, c *client.Client, prefix string, changes []tree.Change) (*Comparison, error) {
	m, err := readMask(ctx, c, changes, prefix)
	return &Comparison{Prefix: prefix, Changes: changes, mask: m, Summary: fmt.Sprintf("%d added, %d updated, %d deleted",
		countKind(changes, tree.Add), countKind(changes, tree.Update), countKind(changes, tree.Delete))}, err
}

// Show prints the differences like Plan.Show.
func (c *Comparison) Show(ctx context.Context, a *cli.App, f *Flags) error {
	_, err := cli.Interruptible(ctx, func() (any, error) {
		d := &term.DiffText{Screen: a.ScreenOf(a.Stdout)}
		if a.Flags.Output != cli.AsJSON && len(c.Changes) > 0 {
			c.write(d, d.Screen.IsTerminal() && len(c.Changes) > longPlan && !f.full)
			d.Line("", "", term.Printable(c.Summary))
		}
		return nil, c.print(a, d)
	})
	return err
}

// ShowVersions prints the change between two versions, which may be of two keys.
func ShowVersions(ctx context.Context, a *cli.App, c *client.Client, changes []tree.Change, keys ...string) error {
	writeOnly, err := c.WriteOnly(ctx, keys)
	if err != nil {
		return err
	}
	shown := &Comparison{Changes: changes, mask: mask{keys[0]: len(writeOnly) > 0}}
	d := &term.DiffText{Screen: a.ScreenOf(a.Stdout)}
	for _, change := range changes {
		d.Change(change.Key, shown.mask.hide(change))
	}
	return shown.print(a, d)
}

func countKind(changes []tree.Change, kind tree.Kind) (n int) {
	for _, c := range changes {
		if c.Kind == kind {
			n++
		}
	}
	return n
}

// CountChanges returns the numbers at the end of a plan.
func CountChanges(changes []tree.Change) string {
	return fmt.Sprintf("%d to add, %d to update, %d to delete", countKind(changes, tree.Add), countKind(changes, tree.Update), countKind(changes, tree.Delete))
}
