package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/targets"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// input is what diff and apply make a plan from: a source, a target that names one, or a saved plan.
type input struct {
	source source
	target *targets.Target
	saved  *plans.Saved

	mistake error // in the target

	rollout *rollout.Flags // nil before open
}

// checkArgs reads the argument if it is a target. That comes before the question of a production context, which
// apply then asks together with its own.
func (in *input) checkArgs(cmd *cobra.Command, args []string) (err error) {
	if err := cobra.RangeArgs(1, 2)(cmd, args); err != nil || hasSource(cmd, args) {
		return err
	}
	if in.target, in.mistake = targets.Load(args[0]); in.isTarget() {
		cli.DeclareOwnQuestion(cmd)
	}
	return nil
}

func (in *input) isTarget() bool { return in.target != nil || in.mistake != nil }

// hasStrategy reports whether a target says how to roll out, directly or through a saved plan.
func (in *input) hasStrategy() bool {
	return in.target != nil || in.saved != nil && in.saved.Strategy() != nil
}

// open reads the arguments, and completes the flags with what a target or a saved plan declares.
func (in *input) open(a *cli.App, cmd *cobra.Command, args []string, f *plans.Flags, r *rollout.Flags) (err error) {
	in.rollout = r
	var overruled []string
	switch {
	case in.mistake != nil:
		return in.mistake
	case in.target != nil:
		in.source = source{name: in.target.Source, prefix: in.target.Prefix}
		err = in.target.Fill(cmd, f, r)
	case hasSource(cmd, args):
		if in.source, err = parseSource(cmd, args, f); err != nil && len(args) == 2 {
			err = cmp.Or(refuseSecondArgument(args[0]), err)
		}
	default:
		in.saved, err = loadSaved(a, cmd, args[0])
		if err == nil && in.saved.Strategy() != nil {
			overruled, err = r.Adopt(in.saved.Strategy(), "the target, and make a new plan")
		}
	}
	if err := cmp.Or(err, r.Complete(cmd), f.CheckExceptions()); err != nil {
		return err
	}
	if in.hasStrategy() && f.HasNotes(a) { // the command line doesn't show these
		strategy := strings.Join(r.Describe(), "\n          ")
		fmt.Fprintf(a.Stderr, "prefix    %s\ncluster   %s\nstrategy  %s\n\n", term.Printable(in.prefix()), a.Flags.DescribeCluster(), strategy)
	}
	if r.DropsStages() {
		cli.Notef(a, "warning: --stages is empty, so all consumers get the change at once\n")
	}
	if len(overruled) > 0 {
		cli.Notef(a, "warning: the plan was reviewed with another strategy. The command line overrules it with --%s\n", strings.Join(overruled, ", --"))
	}
	return nil
}

func (in *input) prefix() string {
	if in.saved != nil {
		return in.saved.Prefix()
	}
	return in.source.prefix
}

// review returns the plan, or what remains to do of a saved one.
func (in *input) review(ctx context.Context, a *cli.App, c *cli.Caller, f *plans.Flags) (*plans.Plan, error) {
	p, err := in.plan(ctx, a, c, f)
	if err != nil {
		return nil, err
	}
	in.rollout.ExcuseRevert(ctx, c, p)
	return p, p.CheckHotfixes(ctx, a, f)
}

func (in *input) plan(ctx context.Context, a *cli.App, c *cli.Caller, f *plans.Flags) (*plans.Plan, error) {
	f.Holder = cli.DefaultHolder(a)
	if in.saved == nil {
		return in.source.review(ctx, a, c, f)
	}
	ctx, hide := trees.ShowKeysRead(ctx, a, "checking the plan for "+in.prefix())
	defer hide()
	return in.saved.Review(ctx, c, f)
}

// refuseSecondArgument returns an error if the first of two arguments is a target.
func refuseSecondArgument(first string) error {
	target, _ := targets.Load(first) // its mistakes are reported once it is the only argument
	if target == nil {
		return nil
	}
	advice := "It names its own files and prefix. Run the command once for each target"
	if target.ReadsStdin() {
		advice = "It reads its values from standard input, so put < before their file"
	}
	return fmt.Errorf("%s is a target, and must be the only argument\n%s", term.Printable(first), advice)
}

// loadSaved reads the only argument of diff or apply, which must be a saved plan.
func loadSaved(a *cli.App, cmd *cobra.Command, path string) (*plans.Saved, error) {
	saved, err := plans.LoadSaved(cmd.Context(), a, path)
	isNoPlan := errors.Is(err, plans.ErrNoPlan)
	if from := cmd.Flag("from"); from.Changed && storedTree.MatchString(path) && (isNoPlan || errors.Is(err, fs.ErrNotExist)) {
		return nil, fmt.Errorf("--from needs a file with an export of Consul or etcd\nFor keys in the store, write --from-prefix %s", shell.Word(from.Value.String()))
	}
	if format, _ := tree.FormatOf(path); format == tree.YAML && errors.Is(err, plans.ErrEmpty) {
		return nil, fmt.Errorf("%s is empty. Nothing was changed\n%s", path, targets.Example)
	}
	if isNoPlan {
		return nil, fmt.Errorf("%s needs the prefix, because %s is not a saved plan\n%s FILE PREFIX/\nA target needs no prefix. It is a file with the line fencekvTarget: 2",
			cmd.Name(), cmp.Or(term.Mark(path == "-", "its input"), path), cmd.CommandPath())
	}
	for _, name := range plans.ExceptionFlags {
		if err == nil && cmd.Flags().Changed(name) {
			return nil, fmt.Errorf("--%s does not go with a saved plan\nPass it to diff when you save the plan, which then carries it", name)
		}
	}
	return saved, cmp.Or(err, cli.RefuseFlags(cmd, "a saved plan", plans.MakingFlags...))
}
