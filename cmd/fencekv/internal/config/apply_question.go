package config

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// preview ends the review of a plan that is not applied now.
func (in *input) preview(a *cli.App, cmd *cobra.Command, c *cli.Caller, p *plans.Plan, r *rollout.Flags) error {
	if p.Refused != nil {
		return p.Refused
	}
	if in.mayBeMistyped(cmd, p) {
		cli.Notef(a, "warning: %v\n", emptyPrefix(p))
		return nil
	}
	return r.Preview(cmd.Context(), a, c, p)
}

// mayBeMistyped reports whether a target would fill an empty prefix, and the command line doesn't say how.
func (in *input) mayBeMistyped(cmd *cobra.Command, p *plans.Plan) bool {
	return in.hasStrategy() && len(p.Have.Values) == 0 && len(p.Changes) > 0 && !cmd.Flags().Changed("rollout")
}

func emptyPrefix(p *plans.Plan) error {
	return fmt.Errorf("%s has no keys yet, so check the prefix and the cluster\n"+
		"If these are its first values, pass --rollout=false to apply once", term.Printable(p.Have.Prefix))
}

// question returns what apply must ask before it writes, or "".
func (in *input) question(a *cli.App, p *plans.Plan, f *plans.Flags) string {
	deletes := p.Count(tree.Delete)
	asks := f.Prune && deletes > 0 || in.owesProductionQuestion(a, f)
	switch {
	case !asks || a.Flags.Yes:
		return ""
	case deletes == 0:
		return "Apply this plan?"
	}
	return "Apply this plan, which deletes " + term.CountOf(deletes, "key") + "?"
}

// firstValuesQuestion replaces question for a prefix that may be mistyped.
func firstValuesQuestion(prefix string, r *rollout.Flags) string {
	return term.Printable(prefix) + " has no keys yet.\nStore these as its first values" + term.Mark(!r.On, ", without a rollout") + "?"
}

// owesProductionQuestion reports whether a target or --prune has put off the question of a production context.
func (in *input) owesProductionQuestion(a *cli.App, f *plans.Flags) bool {
	return (in.target != nil || f.Prune) && a.Flags.IsProduction()
}

// checkUnasked refuses the deletes that nobody was asked about. Their keys were written after the review.
func checkUnasked(a *cli.App, p *plans.Plan, f *plans.Flags) error {
	if !f.Prune || a.Flags.Yes || p.Count(tree.Delete) == 0 {
		return nil
	}
	return &trees.OutdatedError{
		Prefix: p.Have.Prefix,
		Wrong:  fmt.Sprintf("%s has changed meanwhile, and the plan would now delete %s", p.Have.Prefix, term.CountOf(p.Count(tree.Delete), "key")),
		Advice: "Nothing was applied. Run the command again to see the new plan.",
	}
}
