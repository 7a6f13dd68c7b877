package main

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
)

// exitDifferent is the exit code of diff --exit-code if there are differences.
const exitDifferent = exitStatus(8)

// versioned is a version of a key, written KEY@vN.
var versioned = regexp.MustCompile(`^(.+)@(v[0-9]+)$`)

func diffCommand(a *app) *cobra.Command {
	var f treeFlags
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
		ValidArgsFunction: byPosition(orFiles(completeKeys(a)), completeKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.caller()
			if err != nil {
				return err
			}
			var changes []tree.Change
			switch {
			case versioned.MatchString(args[0]) && (len(args) == 1 || !strings.HasSuffix(args[1], "/")):
				changes, err = diffVersions(cmd.Context(), a, c.Client, args, f.revisions)
			case len(args) != 2:
				return fmt.Errorf("diff needs a file and a prefix, or a version of a key such as app/web@v3")
			default:
				changes, err = diffFile(cmd.Context(), a, c.Client, args[0], args[1], &f)
			}
			if err != nil {
				return asRefusal(err)
			}
			if exitCode && len(changes) > 0 {
				return exitDifferent
			}
			return nil
		},
	}
	f.define(cmd)
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "end with exit code 8 if there are differences")
	return cmd
}

// diffFile prints and returns the changes that apply would make.
func diffFile(ctx context.Context, a *app, c *client.Client, path, prefix string, f *treeFlags) ([]tree.Change, error) {
	if err := parsePrefix(prefix); err != nil {
		return nil, err
	}
	want, err := a.loadTree(path, prefix, f)
	if err != nil {
		return nil, err
	}
	defer a.progress.show("comparing with " + prefix)()
	p, err := want.review(ctx, c, path, prefix, f)
	if err != nil {
		return nil, err
	}
	return p.changes, cmp.Or(p.show(a, f.revisions), p.refused)
}

// diffVersions prints and returns the difference between two versions, which may be of two keys.
func diffVersions(ctx context.Context, a *app, c *client.Client, args []string, revisions bool) ([]tree.Change, error) {
	first, _ := cutVersion(args[0])
	defer a.progress.show("reading the versions of " + first)()
	if len(args) == 1 {
		args = []string{args[0], first}
	}
	sides := [2]tree.Tree{{}, {}}
	for i, arg := range args {
		key, name := cutVersion(arg)
		h, err := c.History(ctx, key)
		if err != nil {
			return nil, err
		}
		v, err := findVersion(h, cmp.Or(name, versionName(h.Version)))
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
		position := mark(key != first, key+"@") + versionName(v.Version) + atRevision(revisions, v.Revision)
		sides[i][first] = tree.Value{Data: e.Value, ContentType: v.ContentType, Position: position}
	}
	return showVersions(a, first, sides)
}

// showVersions prints and returns the difference between two trees that have at most this one key.
func showVersions(a *app, key string, sides [2]tree.Tree) ([]tree.Change, error) {
	changes := tree.Compare(sides[0], sides[1], true)
	d := &diffText{screen: a.screenOf(a.stdout)}
	for _, change := range changes {
		d.change(key, change)
	}
	return changes, showChanges(a, "", changes, d)
}

// cutVersion splits KEY@vN. The version is empty if arg is only a key.
func cutVersion(arg string) (key, version string) {
	if m := versioned.FindStringSubmatch(arg); m != nil {
		return m[1], m[2]
	}
	return arg, ""
}
