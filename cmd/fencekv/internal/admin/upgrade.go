package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func UpgradeCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "upgrade", Short: "Finish an upgrade of the cluster", Args: cobra.NoArgs}
	cmd.AddCommand(&cobra.Command{
		Use:   "finalize",
		Short: "Switch the cluster to the rules and formats of its new build",
		Long: `Raise the cluster's level, which switches on the rules and formats of the new
build. Run it once every node is upgraded and you are sure to keep that build.

Until then, any node can go back to the build before. Afterwards, older builds
can't be members and can't read new backups. All members must be running.`,
		Example:           "  fencekv backup before-finalize.age --recipient \"$(cat offline.pub)\"\n  fencekv upgrade finalize",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return finalizeUpgrade(cmd.Context(), a)
		},
	})
	return cmd
}

func finalizeUpgrade(ctx context.Context, a *cli.App) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	if err := cli.Confirm(ctx, a, "After this, no node can go back to an older build.", "Finalize the upgrade?"); err != nil {
		return err
	}
	done, err := cli.Call(ctx, c, c.FinalizeUpgrade)
	if err != nil {
		return err
	}
	if done.Level == done.LevelBefore {
		cli.Notef(a, "The cluster is at level %d already.\n", done.Level)
	}
	if done.Level < fsm.KnownLevel() {
		cli.Notef(a, "The nodes run an older build than this command. For level %d, restart them with this one, and finalize again.\n", fsm.KnownLevel())
	}
	return a.ShowAs(done, func() term.Sheet {
		return term.Sheet{Rows: [][]string{{"level", fmt.Sprint(done.Level)}, {"before", fmt.Sprint(done.LevelBefore)}}}
	})
}

// upgradeHint returns a line that says how an upgrade continues, or nothing if none is under way.
func upgradeHint(s *wire.Status) string {
	switch {
	case s.RaiseWaits():
		return fmt.Sprintf("Every node knows level %d, and the cluster is at level %d.\nTo finish the upgrade, run fencekv upgrade finalize\n", s.KnownLevel, s.Level)
	case s.KnownLevel > s.Level && s.ClusterID != "" && s.AppliedIndex > 0:
		var old []string
		for _, m := range s.Members {
			if m.KnownLevel <= s.Level {
				old = append(old, term.Printable(m.Name))
			}
		}
		return fmt.Sprintf("The cluster stays at level %d until these are upgraded: %s\n", s.Level, strings.Join(old, ", "))
	}
	return ""
}
