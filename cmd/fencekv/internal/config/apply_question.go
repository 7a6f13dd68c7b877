package config

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// preview ends the review of a plan that is not applied now.
func preview(a *cli.App, cmd *cobra.Command, c *cli.Caller, p *plans.Plan, r *rollout.Flags) error {
	if p.Refused != nil {
		return p.Refused
	}
	if mayBeMistyped(cmd, p, r) {
		cli.Notef(a, "warning: %v\n", emptyPrefix(p))
		return nil
	}
	return r.Preview(cmd.Context(), a, c, p)
}

// mayBeMistyped reports whether a target would fill an empty prefix, and the command line doesn't say how.
func mayBeMistyped(cmd *cobra.Command, p *plans.Plan, r *rollout.Flags) bool {
	return r.HasTarget() && len(p.Have.Values) == 0 && len(p.Changes) > 0 && !cmd.Flags().Changed("rollout")
}

func emptyPrefix(p *plans.Plan) error {
	return fmt.Errorf("%s has no keys yet, so check the prefix and the cluster\n"+
		"If these are its first values, pass --rollout=false to apply once", term.Printable(p.Have.Prefix))
}

// question returns what apply must ask before it writes, or "".
func (in *input) question(a *cli.App, cmd *cobra.Command, c *cli.Caller, p *plans.Plan, f *plans.Flags, r *rollout.Flags) (string, error) {
	if mayBeMistyped(cmd, p, r) {
		if in.saved != nil || a.Flags.Yes || !cli.CanAsk(a) {
			return "", fmt.Errorf("%w. Nothing was changed", emptyPrefix(p))
		}
		return askForFirstValues(cmd.Context(), c, p, r)
	}
	deletes := p.Count(tree.Delete)
	asks := f.Prune
	if in.target != nil {
		asks = deletes > 0 || a.Flags.IsProduction()
	}
	switch {
	case !asks || a.Flags.Yes:
		return "", nil
	case in.target != nil && deletes == 0:
		return "Apply this plan?", nil
	}
	return "Apply this plan, which deletes " + term.CountOf(deletes, "key") + "?", nil
}

// askForFirstValues returns the question for an empty prefix. It drops the rollout, unless consumers are running.
func askForFirstValues(ctx context.Context, c *cli.Caller, p *plans.Plan, r *rollout.Flags) (string, error) {
	s, err := trees.ReadRollout(ctx, c, p.Have.Prefix, 1)
	r.On = r.On && trees.CountConsumers(s.Counts) > 0
	return term.Printable(p.Have.Prefix) + " has no keys yet.\nStore these as its first values" + term.Mark(!r.On, ", without a rollout") + "?", err
}

// confirmResume asks the question of a production context before a target without changes continues a rollout,
// which gives the stored values to further instances.
func (in *input) confirmResume(ctx context.Context, a *cli.App, c *cli.Caller, r *rollout.Flags) error {
	if in.target == nil || !r.On || !a.Flags.IsProduction() {
		return nil
	}
	s, err := trees.ReadRollout(ctx, c, in.prefix(), 1)
	if err != nil || s.Rollout == nil || !rollouts.IsUnfinished(s.Rollout.Phase) {
		return err
	}
	return cli.Confirm(ctx, a, "", "Continue the unfinished rollout of "+term.Printable(in.prefix())+"?")
}

// checkUnasked refuses the deletes of a target that nobody was asked about. Their keys were written after the review.
func (in *input) checkUnasked(a *cli.App, p *plans.Plan) error {
	if in.target == nil || a.Flags.Yes || p.Count(tree.Delete) == 0 {
		return nil
	}
	return &trees.OutdatedError{
		Prefix: p.Have.Prefix,
		Wrong:  fmt.Sprintf("%s has changed meanwhile, and the plan would now delete %s", p.Have.Prefix, term.CountOf(p.Count(tree.Delete), "key")),
		Advice: "Nothing was applied. Run the command again to see the new plan.",
	}
}
