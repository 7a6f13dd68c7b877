package locks

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

func LocksCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "locks", Short: "List, inspect and revoke locks", Args: cobra.NoArgs}
	cmd.AddCommand(
		locksListCommand(a), locksShowCommand(a),
		locksChangeCommand(a, "revoke", "Free a lock and shut its holder out at once", revokeLock),
		locksTouchCommand(a), locksReportCommand(a),
		locksChangeCommand(a, "require", "Refuse writes without a token before the first lock", requireToken),
	)
	return cmd
}

func locksListCommand(a *cli.App) *cobra.Command {
	var limit int
	var stale, asJobs, alsoFree bool
	cmd := &cobra.Command{
		Use:               "ls [PREFIX]",
		Short:             "List the locks that are held",
		Example:           "  fencekv locks ls jobs/\n  fencekv locks ls --all orders/\n  fencekv locks ls --jobs",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.Caller()
			if err != nil {
				return err
			}
			if asJobs {
				return listJobs(cmd.Context(), a, c, append(args, "")[0], limit, stale)
			}
			all := wire.Locks{Locks: []wire.Lock{}}
			err = cli.ListPages(cmd.Context(), c, limit, stale, func(ctx context.Context, options []client.ReadOption) (string, int, error) {
				if alsoFree {
					options = append(options, client.AlsoFree())
				}
				page, err := c.Locks(ctx, append(args, "")[0], options...)
				if err != nil {
					return "", 0, err
				}
				all.Locks, all.Next, all.Read = append(all.Locks, page.Locks...), page.Next, page.Read
				return page.Next, len(page.Locks), nil
			})
			if err != nil {
				return err
			}
			return a.ShowAs(all, func() term.Sheet { return locksSheet(all) })
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 0, "`number` of locks to show at most; 0 for all")
	cmd.Flags().BoolVar(&alsoFree, "all", false, "also list the fences of locks that nobody holds, and names marked with require")
	cmd.Flags().BoolVar(&asJobs, "jobs", false, "list the jobs of lock --once-per and --run instead, with their last success")
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	cmd.MarkFlagsMutuallyExclusive("all", "jobs")
	return cmd
}

func locksSheet(l wire.Locks) term.Sheet {
	s := term.Sheet{
		Head:     []string{"resource", "holder", "token", "remaining", "fence", "max token", "waiting", "granted"},
		Optional: []string{"granted", "fence", "max token"},
	}
	for _, k := range l.Locks {
		s.Rows = append(s.Rows, []string{
			k.Resource, k.Holder, term.Number(k.Token), term.Duration(k.RemainingMs), k.Fence,
			term.Number(k.MaxToken), term.Number(k.Waiting), k.GrantedAt,
		})
	}
	return s
}

func locksShowCommand(a *cli.App) *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:               "show NAME",
		Short:             "Show a lock: holder, tokens issued and enforced, waiters, refusals",
		Example:           "  fencekv locks show jobs/report",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var job *jobs.Status
			return cli.Ask(cmd.Context(), a, func(ctx context.Context, c *cli.Caller) (*wire.LockDetail, error) {
				d, err := c.LockDetail(ctx, args[0], cli.ReadOptions(stale)...)
				if err == nil && a.Flags.Output != cli.AsJSON && fsm.ResourceProblem(jobs.RecordKey(d.Resource)) == "" {
					job, err = findJob(cmd.Context(), c, &d.Lock, stale) // it stays out of the trace and of --curl
				}
				return d, err
			}, func(d *wire.LockDetail) term.Sheet { return lockSheet(d, job) })
		},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	return cmd
}

func lockSheet(d *wire.LockDetail, job *jobs.Status) term.Sheet {
	held := "no"
	if d.Held {
		held = fmt.Sprintf("by %s, %s left of %s", d.Holder, term.Duration(d.RemainingMs), term.Duration(d.TTLMs))
		if fsm.IsEndless(d.TTLMs) {
			held = fmt.Sprintf("by %s, with no end", d.Holder)
		}
	}
	s := term.Sheet{Rows: [][]string{
		{"resource", d.Resource},
		{"held", held},
		{"token", term.Number(d.Token)},
		{"fence", d.Fence},
		{"granted", d.GrantedAt},
		{"issued", term.Number(d.Issued)},
		{"max token", term.Number(d.MaxToken)},
		{"enforced by", cli.Enforcement(d.EnforcedBy)},
		{"required", term.Mark(d.Required, "yes")},
	}}
	if d.Key != "" {
		s.Rows = append(s.Rows, []string{"key of the lease", d.Key})
	}
	s.Rows = append(s.Rows, jobRows(job)...)
	for _, t := range d.Tokens {
		s.Rows = append(s.Rows, []string{"token issued", fmt.Sprintf("%d to %s%s", t.Token, t.Holder, term.Mark(t.Retired, ", retired"))})
	}
	for _, p := range d.Points {
		s.Rows = append(s.Rows, []string{"enforced at", fmt.Sprintf("%s: %d since %s", p.Point, p.Token, p.At)})
	}
	for _, w := range d.Waiters {
		s.Rows = append(s.Rows, []string{"waiter", fmt.Sprintf("%s, for up to %s", w.Holder, term.Duration(w.RemainingMs))})
	}
	for _, r := range d.Refusals {
		s.Rows = append(s.Rows, []string{"refused", fmt.Sprintf("%s %s%s, %s, request %s", r.Op, r.Code, tokenOf(r), r.At, r.RequestID)})
	}
	return s
}

func tokenOf(d wire.Decision) string {
	if d.Token == 0 {
		return ""
	}
	return fmt.Sprintf(", token %d", d.Token)
}

func locksTouchCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "touch NAME",
		Short: "Enforce --fence-token before work begins",
		Long: `Refuse older tokens from now on, without writing a value. This is for locks
taken with --fence=write, where older tokens work until the new holder's first
write.`,
		Example:           `  fencekv locks touch jobs/report --fence-token "${TOKEN:?}"`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askFenced(cmd.Context(), a, func(ctx context.Context, c *cli.Caller) (*client.Changed, error) {
				return c.Touch(ctx, args[0], client.Fence(a.Flags.Token))
			})
		},
	}
	return cmd
}

func locksReportCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "report NAME POINT",
		Short: "Report that another store enforces --fence-token",
		Long: `Report that another store, called POINT, enforces --fence-token for the lock
NAME. fencekv locks show NAME lists what each store has reported.`,
		Example:           `  fencekv locks report jobs/report postgres --fence-token "${TOKEN:?}"`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.AsNoWrite(askFenced(cmd.Context(), a, func(ctx context.Context, c *cli.Caller) (*client.Written, error) {
				return c.ReportPoint(ctx, args[0], args[1], client.Fence(a.Flags.Token))
			}))
		},
	}
}

// askFenced sends a request that needs a token.
func askFenced[T any](ctx context.Context, a *cli.App, call func(context.Context, *cli.Caller) (T, error)) error {
	if a.Flags.Token == 0 {
		return fmt.Errorf("give the token with --fence-token or %s", cli.EnvFenceToken)
	}
	return cli.Ask(ctx, a, call, func(T) term.Sheet { return term.Sheet{Rows: [][]string{{"enforced", term.Number(a.Flags.Token)}}} })
}

func requireToken(ctx context.Context, a *cli.App, name string, options ...client.WriteOption) error {
	require := func(ctx context.Context, c *cli.Caller) (*client.Changed, error) {
		return c.Require(ctx, name, options...)
	}
	return cli.Ask(ctx, a, require, cli.ChangedSheet)
}

func locksChangeCommand(a *cli.App, verb, short string, change func(context.Context, *cli.App, string, ...client.WriteOption) error) *cobra.Command {
	var reason, requestID string
	cmd := &cobra.Command{
		Use:               verb + " NAME",
		Short:             short,
		Example:           "  fencekv locks " + verb + " jobs/report",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return change(cmd.Context(), a, args[0], client.Reason(reason), client.RequestID(requestID))
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "`text` kept with the decision")
	cmd.Flags().StringVar(&requestID, "request-id", "", "request `ID` of an earlier command, to repeat it (default: a new one)")
	return cmd
}
