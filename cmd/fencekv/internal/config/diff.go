package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// exitDifferent is the exit code of diff --exit-code if there are differences.
const exitDifferent = cli.ExitStatus(8)

// planFlags are the flags of diff that only mean something for a plan.
var planFlags = slices.Concat([]string{"out", "mode", rollout.TakeOverFlag, rollout.UnattendedFlag}, plans.ExceptionFlags, plans.MakingFlags)

// diffFlags are the flags of diff.
type diffFlags struct {
	plans.Flags
	input    input
	rollout  rollout.Flags
	exitCode bool
	out      string
	mode     safefile.Mode
	backup   trees.Backup
	leased   trees.LeasedFlag
}

func DiffCommand(a *cli.App) *cobra.Command {
	f := diffFlags{Flags: plans.Flags{Dry: true}}
	cmd := &cobra.Command{
		Use:   "diff TARGET|PLAN  |  diff FILE|DIR|- PREFIX/  |  diff OLD [NEW]",
		Short: "Show what apply would change, or how two trees or versions differ",
		Long: `Show what fencekv apply would change, for the same target or files. If the store
would refuse the changes, diff says why and exits with 1, also with --exit-code.
So it does if the plan would revert a hotfix.

--out saves the plan for fencekv apply PLAN. diff PLAN shows a saved plan, and
then checks that it can still be applied.

OLD and NEW compare what is in the store. Without NEW, OLD is compared with the
present. fencekv history lists the versions and revisions.

  KEY@v3            a version of a key
  PREFIX/@REVISION  a tree at a revision
  PREFIX/           a tree now; write PREFIX/@now if a directory has that name
` + help.Details + `
Passwords are hidden. A saved plan contains the new ones in plain text, but not
the old ones.

See docs/configure/files.md for --from-prefix, --override and --exclude.`,
		Example: `  fencekv diff prod.target.yaml --out prod.plan
  fencekv diff base.yaml app/prod/ --override prod.yaml
  fencekv diff --from-prefix app/staging/@17 app/prod/ --out prod.plan
  fencekv diff app/staging/ app/prod/
  fencekv diff app/web/@17 app/web/@25
  fencekv diff app/web/limits@v3 app/web/limits@v5
  fencekv diff app/web/ --from-backup monday.backup`,
		Args:              f.input.checkArgs,
		ValidArgsFunction: cli.ByPosition(cli.OrFiles(cli.CompleteKeys(a)), cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			changes, err := diff(a, cmd, args, &f)
			if err != nil {
				return trees.Report(a, cli.AsRefusal(err))
			}
			if f.exitCode && len(changes) > 0 {
				return exitDifferent
			}
			return nil
		},
	}
	f.Define(cmd)
	f.DefineExceptions(cmd)
	f.rollout.Define(cmd)
	cmd.Flags().BoolVar(&f.exitCode, "exit-code", false, "exit with code 8 if there are differences")
	cmd.Flags().StringVar(&f.out, "out", "", "save the plan to this `file`, or with - to standard output")
	f.mode.Define(cmd)
	f.backup.Define(cmd)
	f.leased.Define(cmd)
	return cmd
}

// diff prints and returns the changes for each form of the command.
func diff(a *cli.App, cmd *cobra.Command, args []string, f *diffFlags) ([]tree.Change, error) {
	c, err := a.Caller()
	if err != nil {
		return nil, err
	}
	if f.input.isTarget() {
		if err := cli.RefuseFlags(cmd, "a target", "from-backup", "leased"); err != nil {
			return nil, err
		}
		return diffSource(a, cmd, c, args, f)
	}
	if err := cli.RefuseFlags(cmd, "a diff without a target", rollout.StrategyFlags...); err != nil {
		return nil, err
	}
	// With the flags of a plan, a name that ends in a slash is a directory, even if it is missing.
	isPlan := strings.HasSuffix(args[0], "/") && slices.ContainsFunc(planFlags, cmd.Flags().Changed)
	isCopy := cmd.Flags().Changed("from-prefix")
	switch _, version := cli.CutVersion(args[0]); {
	case f.backup.IsGiven() || namesStoredTree(args[0]) && !isPlan && !isCopy:
		return diffTrees(a, cmd, c.Client, args, f)
	case cmd.Flags().Changed("leased"):
		return nil, errors.New("--leased is for trees in the store\nGive PREFIX/@REVISION or two prefixes, or leave it out")
	case version != "" && !isCopy && (len(args) == 1 || !strings.HasSuffix(args[1], "/")):
		if err := cli.RefuseFlags(cmd, "versions of a key", "out", "mode", "override", "expand-overrides", "exclude", plans.ReplaceHotfixFlag, treefile.AcceptFlag, rollout.TakeOverFlag, rollout.UnattendedFlag); err != nil {
			return nil, err
		}
		return diffVersions(cmd.Context(), a, c.Client, args, f.Revisions)
	case !hasSource(cmd, args):
		return diffSaved(a, cmd, c, args, f)
	}
	return diffSource(a, cmd, c, args, f)
}

// diffSource prints and returns the changes that apply would make, and saves them if asked.
func diffSource(a *cli.App, cmd *cobra.Command, c *cli.Caller, args []string, f *diffFlags) ([]tree.Change, error) {
	ctx, saves := cmd.Context(), cmd.Flags().Changed("out")
	err := f.input.open(a, cmd, args, &f.Flags, &f.rollout)
	if err == nil && saves {
		err = plans.CheckPlanPath(f.out)
	}
	if err != nil {
		return nil, err
	}
	p, err := f.input.review(ctx, a, c, &f.Flags)
	if err != nil {
		return nil, err
	}
	reviewer := *a
	if f.out == "-" {
		reviewer.Stdout = a.Stderr
	}
	if err := p.Show(ctx, &reviewer, &f.Flags); err != nil {
		return nil, err
	}
	p.NoteOthers(ctx, a, &f.Flags)
	if err := f.input.preview(a, cmd, c, p, &f.rollout); err != nil || !saves {
		return p.Changes, err
	}
	command := "apply"
	for _, name := range []string{rollout.UnattendedFlag, rollout.TakeOverFlag} { // the plan doesn't carry them
		if flag := cmd.Flag(name); flag.Changed {
			command += " --" + name + term.Mark(flag.Value.String() == "false", "=false")
		}
	}
	return p.Changes, p.Save(ctx, a, f.out, os.FileMode(f.mode), &f.Flags, command)
}

// diffSaved prints a saved plan, and returns those of its changes that apply would still make.
func diffSaved(a *cli.App, cmd *cobra.Command, c *cli.Caller, args []string, f *diffFlags) ([]tree.Change, error) {
	ctx := cmd.Context()
	err := f.input.open(a, cmd, args, &f.Flags, &f.rollout)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no file %s\ndiff needs a target, a plan, a file and a prefix, or a version of a key such as app/web@v3", args[0])
	}
	if err = cmp.Or(err, cli.RefuseFlags(cmd, "a saved plan", "out", "mode")); err != nil {
		return nil, err
	}
	if err := f.input.saved.Show(ctx, a, &f.Flags); err != nil {
		return nil, err
	}
	p, err := f.input.review(ctx, a, c, &f.Flags)
	if err != nil {
		return nil, err
	}
	p.NoteOverwritten(a)
	p.NoteOthers(ctx, a, &f.Flags)
	if applied := p.Applied(); applied != "" {
		cli.Notef(a, "%s\n", applied)
	}
	return p.Changes, f.input.preview(a, cmd, c, p, &f.rollout)
}

// diffTrees prints and returns the differences between two stored trees.
func diffTrees(a *cli.App, cmd *cobra.Command, c *client.Client, args []string, f *diffFlags) (_ []tree.Change, err error) {
	if err := cli.RefuseFlags(cmd, "a tree in the store", planFlags...); err != nil {
		return nil, err
	}
	ctx, hide := trees.ShowKeysRead(cmd.Context(), a, "comparing "+strings.Join(args, " with "))
	defer hide()
	var found *plans.Comparison
	if f.backup.IsGiven() {
		found, err = compareBackup(ctx, a, c, f.backup, args, &f.leased)
	} else {
		found, err = compareTrees(ctx, c, args, &f.leased)
	}
	if err != nil {
		return nil, err
	}
	return found.Changes, found.Show(ctx, a, &f.Flags)
}

// diffVersions prints and returns the difference between two versions, which may be of two keys.
func diffVersions(ctx context.Context, a *cli.App, c *client.Client, args []string, revisions bool) ([]tree.Change, error) {
	first, _ := cli.CutVersion(args[0])
	defer a.Progress.Show("reading the versions of " + first)()
	if len(args) == 1 {
		args = []string{args[0], first}
	}
	sides := [2]*trees.Tree{{}, {}}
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
		sides[i].Values = tree.Tree{first: {Data: e.Value, ContentType: v.ContentType, Position: position}}
		sides[i].Kinds = tree.Kinds{first: v.Kind}
	}
	second, _ := cli.CutVersion(args[1])
	return plans.ShowVersions(ctx, a, c, sides[0], sides[1], first, second)
}
