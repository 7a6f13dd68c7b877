package locks

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// acquireFlags are the flags of acquire and lock.
type acquireFlags struct {
	ttl       time.Duration
	wait      time.Duration
	holder    string
	fence     string
	delegates []string
	keys      keyFlags
}

func (f *acquireFlags) define(cmd *cobra.Command, wait time.Duration) {
	f.keys.define(cmd)
	flags := cmd.Flags()
	flags.DurationVar(&f.ttl, "ttl", 15*time.Second, "length of the lease, 1s to 24h")
	flags.DurationVar(&f.wait, "wait", wait, "how long to wait if somebody else holds the lock")
	flags.StringVar(&f.holder, "holder", "", "`name` shown to others (default user@host:pid)")
	flags.StringVar(&f.fence, "fence", "issue", "when to refuse writes of the previous holder: at the `moment` of issue, or of the first write")
	flags.StringSliceVar(&f.delegates, "delegate", nil, "`principals` who may also use the token, separated by commas")
}

// holderName returns the name that others see as the holder.
func (f *acquireFlags) holderName(a *cli.App) string {
	if f.holder != "" {
		return f.holder
	}
	return cli.DefaultHolder(a)
}

func AcquireCommand(a *cli.App) *cobra.Command {
	var f acquireFlags
	var ifToken uint64
	var requestID string
	cmd := &cobra.Command{
		Use:   "acquire NAME",
		Short: "Take a lock and print its token and lease",
		Long: `Take the lock of a key, or of all keys under a prefix that ends in a slash.
Renew and release it with the lease ID that is printed. To run a command under
a lock, use fencekv lock, which does both.`,
		Example: `  # Take a lock for 30 seconds, and set TOKEN to the token that it prints.
  fencekv acquire jobs/report --ttl 30s
  fencekv put jobs/report draft --fence-token "${TOKEN:?}"

  # Take it over when the lease expires. The first token is now refused.
  fencekv acquire jobs/report --wait 1m
  fencekv put jobs/report late --fence-token "${TOKEN:?}"
  fencekv decisions --late`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := f.keys.addToRequest(wire.Acquire{
				Holder: f.holderName(a), TTLMs: f.ttl.Milliseconds(), WaitMs: f.wait.Milliseconds(),
				Fence: f.fence, IfToken: ifToken, Delegates: f.delegates,
			})
			return cli.AsNoWrite(cli.Ask(cmd.Context(), a, func(ctx context.Context, c *cli.Caller) (*wire.Granted, error) {
				defer c.ShowLockWait(cmd.Context(), args[0])() // its reads stay out of the trace and of --curl
				return c.Acquire(ctx, args[0], request, client.RequestID(requestID))
			}, grantedSheet))
		},
	}
	f.define(cmd, 0)
	cmd.Flags().Uint64Var(&ifToken, "if-token", 0, "fail if somebody else has held the lock since this `token`")
	cmd.Flags().StringVar(&requestID, "request-id", "", "request `ID` of an earlier command, to repeat it (default: a new one)")
	return cmd
}

func grantedSheet(g *wire.Granted) term.Sheet {
	return term.Sheet{Rows: [][]string{
		{"resource", g.Resource},
		{"token", term.Number(g.Token)},
		{"lease ID", g.LeaseID},
		{"holder", g.Holder},
		{"ttl", term.Duration(g.TTLMs)},
		{"remaining", term.Duration(g.RemainingMs)},
		{"fence", g.Fence},
		{"max token", term.Number(g.MaxToken)},
		{"continuity", term.Mark(g.Continuity, "yes")},
		{"revision", term.Number(g.Revision)},
		{"request", g.RequestID},
	}}
}

func RenewCommand(a *cli.App) *cobra.Command {
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:               "renew NAME LEASE",
		Short:             "Extend a lease",
		Example:           "  fencekv renew jobs/report LEASE --ttl 1m  # acquire prints the lease ID",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			renew := func(ctx context.Context, c *cli.Caller) (*wire.Renewed, error) {
				return c.Renew(ctx, args[0], args[1], ttl)
			}
			return cli.Ask(cmd.Context(), a, renew, func(r *wire.Renewed) term.Sheet {
				return term.Sheet{
					Head: []string{"resource", "token", "holder", "ttl", "remaining"},
					Rows: [][]string{{r.Resource, term.Number(r.Token), r.Holder, term.Duration(r.TTLMs), term.Duration(r.RemainingMs)}},
				}
			})
		},
	}
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "new length of the lease; 0 keeps the length it has")
	return cmd
}

func ReleaseCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "release NAME LEASE",
		Short: "Release a lock",
		Long: `Release a lock. Its token stops working. You need the lease ID, so that you
can't release a lock that somebody else holds by now.`,
		Example:           "  fencekv release jobs/report LEASE  # acquire prints the lease ID",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			release := func(ctx context.Context, c *cli.Caller) (*wire.Changed, error) {
				return c.Release(ctx, args[0], args[1])
			}
			return cli.Ask(cmd.Context(), a, release, cli.ChangedSheet)
		},
	}
}
