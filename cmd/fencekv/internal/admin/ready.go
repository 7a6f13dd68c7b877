package admin

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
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
				probe := client.Call{Method: http.MethodGet, Path: wire.RouteReady, Endpoint: endpoint}
				if _, err := c.Send(cmd.Context(), probe); err != nil {
					fmt.Fprintln(a.Stdout, endpoint, "is not ready")
					return cli.ExitWith(a, 1, err)
				}
				fmt.Fprintln(a.Stdout, endpoint, "is ready")
			}
			return nil
		},
	}
}
