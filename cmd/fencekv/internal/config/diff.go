package config

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// exitDifferent is the exit code of diff --exit-code if there are differences.
const exitDifferent = cli.ExitStatus(8)

func DiffCommand(a *cli.App) *cobra.Command {
	f := trees.Flags{Dry: true}
	var exitCode bool
	cmd := &cobra.Command{
		Use:   "diff FILE|DIR|- PREFIX/  |  diff KEY@vN [KEY@vM]",
		Short: "Show what apply would change, or how two versions of a key differ",
		Long: `Show what apply would change, or how two versions of a key differ. If you give
only one version, it is compared with the newest. fencekv history KEY lists the
versions.

If the store would refuse the changes, diff says why and ends with exit code 1,
also with --exit-code.`,
		Example:           "  fencekv diff web.yaml app/web/ --prune\n  fencekv diff app/web/limits@v3 app/web/limits@v5",
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: cli.ByPosition(cli.OrFiles(cli.CompleteKeys(a)), cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.Caller()
			if err != nil {
				return err
			}
			var changes []tree.Change
			switch _, version := cli.CutVersion(args[0]); {
			case version != "" && (len(args) == 1 || !strings.HasSuffix(args[1], "/")):
				changes, err = diffVersions(cmd.Context(), a, c.Client, args, f.Revisions)
			case len(args) != 2:
				return fmt.Errorf("diff needs a file and a prefix, or a version of a key such as app/web@v3")
			default:
				changes, err = diffFile(cmd.Context(), a, c, args[0], args[1], &f)
			}
			if err != nil {
				return cli.AsRefusal(err)
			}
			if exitCode && len(changes) > 0 {
				return exitDifferent
			}
			return nil
		},
	}
	f.Define(cmd)
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "end with exit code 8 if there are differences")
	return cmd
}

// diffFile prints and returns the changes that apply would make.
func diffFile(ctx context.Context, a *cli.App, c *cli.Caller, path, prefix string, f *trees.Flags) ([]tree.Change, error) {
	if err := trees.ParsePrefix(prefix); err != nil {
		return nil, err
	}
	want, err := trees.LoadUnlessInterrupted(ctx, a, path, prefix, f)
	if err != nil {
		return nil, err
	}
	ctx, hide := trees.ShowKeysRead(ctx, a, "comparing with "+prefix)
	defer hide()
	p, err := want.Review(ctx, c, path, prefix, f)
	if err != nil {
		return nil, err
	}
	return p.Changes, cmp.Or(p.Show(ctx, a, f), p.Refused)
}

// diffVersions prints and returns the difference between two versions, which may be of two keys.
func diffVersions(ctx context.Context, a *cli.App, c *client.Client, args []string, revisions bool) ([]tree.Change, error) {
	first, _ := cli.CutVersion(args[0])
	defer a.Progress.Show("reading the versions of " + first)()
	if len(args) == 1 {
		args = []string{args[0], first}
	}
	sides := [2]tree.Tree{{}, {}}
	for i, arg := range args {
		key, name := cli.CutVersion(arg)
		h, err := c.History(ctx, key)
		if err != nil {
			return nil, err
		}
		v, err := cli.FindVersion(h, cmp.Or(name, cli.VersionName(h.Version)))
		if err != nil {
			return nil, err
		}
		if v.Deleted {
			continue
		}
		e, err := c.Get(ctx, key, client.AsOf(v.Revision))
		if err != nil {
			return nil, err
		}
		position := term.Mark(key != first, key+"@") + cli.VersionName(v.Version) + cli.AtRevision(revisions, v.Revision)
		sides[i][first] = tree.Value{Data: e.Value, ContentType: v.ContentType, Position: position}
	}
	return showVersions(a, first, sides)
}

// showVersions prints and returns the difference between two trees that have at most this one key.
func showVersions(a *cli.App, key string, sides [2]tree.Tree) ([]tree.Change, error) {
	changes := tree.Compare(sides[0], sides[1], true)
	d := &term.DiffText{Screen: a.ScreenOf(a.Stdout)}
	for _, change := range changes {
		d.Change(key, change)
	}
	return changes, trees.ShowChanges(a, "", changes, d)
}
