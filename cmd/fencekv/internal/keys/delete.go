package keys

import (
	"net/http"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

func DeleteCommand(a *cli.App) *cobra.Command {
	var f cli.WriteFlags
	cmd := &cobra.Command{
		Use:   "delete KEY",
		Short: "Delete a key",
		Long: `Delete a key. Like put, it needs a token if the key is fenced, or else takes the
key's lock itself. The history of a deleted key is kept for a day.`,
		Example:           "  fencekv delete app/web/rps",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Write(cmd, args[0], client.Call{Method: http.MethodDelete}, "", &f)
		},
	}
	f.Define(cmd)
	return cmd
}
