package main

import (
	"net/http"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
)

func deleteCommand(a *app) *cobra.Command {
	var f writeFlags
	cmd := &cobra.Command{
		Use:   "delete KEY",
		Short: "Delete a key",
		Long: `Delete a key. Like put, it needs a token if the key is fenced, or else takes the
key's lock itself. The history of a deleted key is kept for a day.`,
		Example:           "  fencekv delete app/web/rps",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: byPosition(completeKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.write(cmd, args[0], client.Call{Method: http.MethodDelete}, "", &f)
		},
	}
	f.define(cmd)
	return cmd
}
