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
	"github.com/fencekv/fencekv/internal/text/document"
)

// Comparison has the differences between two stored trees.
type Comparison struct {
	Prefix  string // of both trees; empty if they have different ones
	Changes []tree.Change
	Summary string // the last line
	hidden  concealed
	kinds   kindPair

	hotfixes    map[string]*hotfix // only of a plan
	replaceable map[string]bool    // see Plan.replaceableHotfixes
}

// Compare returns the changes that lead from one tree to another.
func Compare(ctx context.Context, c *client.Client, from, to *trees.Tree) (*Comparison, error) {
	kinds := kindPair{from.Kinds, to.Kinds}
	changes := kinds.compare(from.Values, to.Values)
	if from.Prefix == to.Prefix {
		return newComparison(ctx, c, from.Prefix, changes, kinds)
	}
	for i, change := range changes { // versions of different keys say nothing
		changes[i].Have.Position = term.Mark(change.Kind != tree.Add, from.Prefix)
		changes[i].Want.Position = term.Mark(change.Kind != tree.Delete, to.Prefix)
	}
	m, err := readMask(ctx, c, changes, from.Prefix, to.Prefix)
	return &Comparison{Changes: changes, hidden: m.conceal(changes, from.Prefix, to.Prefix), kinds: kinds, Summary: fmt.Sprintf("%d different, %d only in %s, %d only in %s",
		countKind(changes, tree.Update), countKind(changes, tree.Delete), from.Prefix, countKind(changes, tree.Add), to.Prefix)}, err
}

// CompareKeys is Compare for the keys of a diff with values. Each that the store lists is a change.
func CompareKeys(ctx context.Context, c *client.Client, prefix string, keys []wire.KeyDiff) (*Comparison, error) {
	sides, kinds := [2]tree.Tree{{}, {}}, [2]tree.Kinds{{}, {}}
	for _, k := range keys {
		for i, v := range []*wire.KeyVersion{k.Old, k.New} {
			if v == nil {
				continue
			}
			data, err := v.Bytes()
			if err != nil {
				return nil, fmt.Errorf("read value of %s: %w", term.Printable(k.Key), err)
			}
			name := strings.TrimPrefix(k.Key, prefix)
			sides[i][name], kinds[i][name] = tree.Value{Data: data, ContentType: v.ContentType, Position: cli.VersionName(v.Version)}, v.Kind
		}
	}
	pair := kindPair{kinds[0], kinds[1]}
	changes := pair.compareBy(sides[0], sides[1], func(a, b document.Kind) bool { return a.String() != b.String() })
	return newComparison(ctx, c, prefix, changes, pair)
}

func newComparison(ctx context.Context, c *client.Client, prefix string, changes []tree.Change, kinds kindPair) (*Comparison, error) {
	m, err := readMask(ctx, c, changes, prefix)
	return &Comparison{Prefix: prefix, Changes: changes, hidden: m.conceal(changes, prefix), kinds: kinds, Summary: fmt.Sprintf("%d added, %d updated, %d deleted",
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

// ShowVersions prints and returns the change between two versions, which may be of two keys. Both trees have
// theirs under the name of the first key, unless it is a delete.
func ShowVersions(ctx context.Context, a *cli.App, c *client.Client, from, to *trees.Tree, keys ...string) ([]tree.Change, error) {
	marks, err := c.WriteOnlyMarks(ctx, keys)
	if err != nil {
		return nil, err
	}
	shown := &Comparison{hidden: concealed{}, kinds: kindPair{from.Kinds, to.Kinds}}
	shown.Changes = shown.kinds.compare(from.Values, to.Values)
	for _, change := range shown.Changes {
		if pair, isHidden := concealVersions(change, marks, keys); isHidden {
			shown.hidden[keys[0]] = pair
		}
	}
	d := &term.DiffText{Screen: a.ScreenOf(a.Stdout)}
	for _, change := range shown.Changes {
		shown.writeChange(d, change)
	}
	return shown.Changes, shown.print(a, d)
}

// concealVersions hides what either of the keys would hide.
func concealVersions(change tree.Change, marks map[string]bool, keys []string) (_ shownPair, isHidden bool) {
	change.Key = "" // so that the whole keys can serve as its prefixes
	m := mask{}
	var unmarked []string
	for _, key := range keys {
		isWriteOnly, isMarked := marks[key]
		switch {
		case isWriteOnly:
			m.add(change.Key, true)
		case !isMarked:
			unmarked = append(unmarked, key)
		}
	}
	pair, isHidden := m.conceal([]tree.Change{change}, unmarked...)[change.Key]
	return pair, isHidden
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
