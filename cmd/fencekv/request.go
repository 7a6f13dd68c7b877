package main

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func requestCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "request", Short: "Find out what happened to a request", Args: cobra.NoArgs}
	show := &cobra.Command{
		Use:   "show SCOPE ID",
		Short: "Show what happened to a request",
		Long: `Show what happened to a request. Its scope is the key that was written, or the
resource of the lock or transaction.`,
		Example:           "  fencekv request show app/web/rps deploy-42",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: byPosition(completeKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.askFate(cmd, http.MethodGet, wire.RouteRequests, args, nil)
		},
	}
	var base uint64
	seal := &cobra.Command{
		Use:   "seal SCOPE ID",
		Short: "Make sure that a request does not take effect any more",
		Long: `Make sure that a request does not take effect any more, or learn that it did.
Its scope is the key that was written, or the resource of the lock or
transaction.

The store forgets requests after a while. Give the store's revision from before
you first sent the request with --request-base. Without it, the answer can only
be "unknown" for a request that is not on record.`,
		Example:           "  fencekv request seal app/web/rps deploy-42",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: byPosition(completeKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("request-base") {
				return a.askFate(cmd, http.MethodPost, wire.RouteSeal, args, &base)
			}
			return a.askFate(cmd, http.MethodPost, wire.RouteSeal, args, nil)
		},
	}
	seal.Flags().Uint64Var(&base, "request-base", 0, "`revision` of the store that you knew before you first sent the request")
	cmd.AddCommand(show, seal)
	return cmd
}

func (a *app) askFate(cmd *cobra.Command, method, route string, args []string, base *uint64) error {
	op := client.Call{
		Method: method, Path: route + wire.KeyPath(args[0]), Query: url.Values{"id": {args[1]}}, RequestBase: base,
	}
	var f wire.Fate
	return a.ask(cmd, op, &f, func() sheet {
		return sheet{rows: [][]string{
			{"scope", f.Scope},
			{"request", f.RequestID},
			{"state", f.State},
			{"operation", f.Op},
			{"code", string(f.Code)},
			{"revision", number(f.Revision)},
			{"version", number(f.Version)},
			{"token", number(f.Token)},
			{"holder", f.Holder},
			{"author", f.Author},
			{"key", f.Key},
			{"remaining", duration(f.RemainingMs)},
		}}
	})
}
