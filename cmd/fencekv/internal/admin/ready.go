package admin

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

func ReadyCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "ready",
		Short: "Wait until each node at --addr is ready",
		Long: `Wait until each node at --addr is ready: the cluster commits writes, and the
node can serve reads. You need no credential.

If a node is not ready after --timeout, the exit code is 1, as Docker expects
from a health check.`,
		Example:           "  fencekv ready --timeout 1m",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.Caller()
			if err != nil {
				return err
			}
			for _, endpoint := range a.Flags.Endpoints {
				if err := c.Run(cmd.Context(), func(ctx context.Context) error { return c.Ready(ctx, endpoint) }); err != nil {
					fmt.Fprintln(a.Stdout, endpoint, "is not ready")
					return cli.ExitWith(a, 1, err)
				}
				fmt.Fprintln(a.Stdout, endpoint, "is ready")
			}
			return nil
		},
	}
}
