package keys

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

func RequestCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "request", Short: "Find out what happened to a request", Args: cobra.NoArgs}
	show := &cobra.Command{
		Use:   "show SCOPE ID",
		Short: "Show what happened to a request",
		Long: `Show what happened to a request. Its scope is the key that was written, or the
resource of the lock or transaction.`,
		Example:           "  fencekv request show app/web/rps deploy-42",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			show := func(ctx context.Context, c *cli.Caller) (*client.Fate, error) {
				return c.RequestFate(ctx, args[0], args[1])
			}
			return cli.Ask(cmd.Context(), a, show, fateSheet)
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
you first sent the request with --request-base. Without it, the result can only
be "unknown" for a request that is not on record.`,
		Example:           "  fencekv request seal app/web/rps deploy-42",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var given *uint64
			if cmd.Flags().Changed("request-base") {
				given = &base
			}
			seal := func(ctx context.Context, c *cli.Caller) (*client.Fate, error) {
				return c.Seal(ctx, args[0], args[1], given)
			}
			return cli.Ask(cmd.Context(), a, seal, fateSheet)
		},
	}
	seal.Flags().Uint64Var(&base, "request-base", 0, "`revision` of the store that you knew before you first sent the request ID")
	cmd.AddCommand(show, seal)
	return cmd
}

func fateSheet(f *client.Fate) term.Sheet {
	return term.Sheet{Rows: [][]string{
		{"scope", f.Scope},
		{"request", f.RequestID},
		{"state", f.State},
		{"operation", f.Op},
		{"code", string(f.Code)},
		{"revision", term.Number(f.Revision)},
		{"version", term.Number(f.Version)},
		{"token", term.Number(f.Token)},
		{"holder", f.Holder},
		{"author", f.Person.As(f.Author)},
		{"key", f.Key},
		{"remaining", term.Duration(f.RemainingMs)},
	}}
}
