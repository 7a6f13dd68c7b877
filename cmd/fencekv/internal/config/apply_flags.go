package config

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
)

// groupApplyFlags sorts the flags in the help of apply by topic.
func groupApplyFlags(cmd *cobra.Command) {
	help.GroupFlags(cmd, "Input", slices.Concat(
		[]string{"prune", "override", "exclude", "from-prefix"}, treefile.ParsingFlags,
		[]string{"expand-overrides", "record-kinds", "in-parts"}, plans.ExceptionFlags)...)
	help.GroupFlags(cmd, "Rollout", slices.Concat(rollout.StrategyFlags, []string{"check"})...)
	help.GroupFlags(cmd, "CI", "run", "force-run", "reason", rollout.UnattendedFlag, rollout.TakeOverFlag, "wait", "no-lock")
}
