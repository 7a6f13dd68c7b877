package admin

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/survey"
)

func ReadyCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "ready",
		Short: "Wait until each node at --addr is ready",
		Long: `Wait until each node at --addr is ready: the cluster commits writes, and the
node can serve reads. You need no credential.

If a node is not ready after --timeout, the exit code is 1, as Docker expects
from a health check. It is also 1 if the nodes belong to several clusters.`,
		Example:           "  fencekv ready --timeout 1m",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.Caller()
			if err != nil {
				return err
			}
			var nodes []*survey.Node
			for _, endpoint := range a.Flags.Endpoints {
				store, err := cli.Call(cmd.Context(), c, func(ctx context.Context) (string, error) { return c.ReadyStore(ctx, endpoint) })
				if err != nil {
					fmt.Fprintln(a.Stdout, endpoint, "is not ready")
					return cli.ExitWith(a, 1, err)
				}
				fmt.Fprintln(a.Stdout, endpoint, "is ready")
				nodes = append(nodes, &survey.Node{Address: endpoint, Store: store})
			}
			if err := survey.CheckOneCluster(nodes); err != nil {
				return cli.ExitWith(a, 1, fmt.Errorf("%w\nRun fencekv doctor to see what to do.", err))
			}
			return nil
		},
	}
}
