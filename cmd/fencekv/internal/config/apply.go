package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func ApplyCommand(a *cli.App) *cobra.Command {
	var f trees.Flags
	cmd := &cobra.Command{
		Use:   "apply FILE|DIR|- PREFIX/",
		Short: "Write a file of configuration to the keys under a prefix",
		Long: `Write a file of configuration to the keys under a prefix. It can also be a
directory with one file for each key. See what would change with fencekv diff.

Keys that are not in the file stay, unless you give --prune. With --prune, apply
shows the plan and asks first. A script must pass --yes. An empty file is
refused, because it would delete everything.

All changes are one transaction, so readers see all of them or none. It can
have 4,000 changes and 4 MiB. --in-parts allows more, in several transactions,
and reads an export of any size.

If the store would refuse the changes, apply says why and writes nothing.
Otherwise it takes the lock of the prefix, or uses the token you give.

FILE can also be the output of consul kv export, or of etcdctl get --prefix
-w json. Its keys keep their names, without a leading slash, and must be under
PREFIX/ unless you give --from. The plan lists what is left out: locks, keys
with a lease, folders and flags.`,
		Example:           "  fencekv apply web.yaml app/web/ --reason 'raise the limits'\n  etcdctl get --prefix /app/ -w json | fencekv apply - app/ --format etcd",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles, cli.CompleteKeys(a)),
		RunE:              func(cmd *cobra.Command, args []string) error { return apply(a, cmd, args, &f) },
	}
	f.Define(cmd)
	cmd.Flags().BoolVar(&f.Dry, "dry-run", false, "only show what would change, and whether the store would accept it")
	cmd.Flags().StringVar(&f.Reason, "reason", "", "`text` kept in the history")
	cmd.Flags().DurationVar(&f.Wait, "wait", 2*time.Second, "how long to wait for the lock of the prefix, unless you give a token")
	return cmd
}

// apply changes the keys under a prefix to those of a file. With --dry-run it only shows the
// changes.
func apply(a *cli.App, cmd *cobra.Command, args []string, f *trees.Flags) error {
	path, prefix := args[0], args[1]
	if err := trees.ParsePrefix(prefix); err != nil {
		return err
	}
	// Check this first, so that a wrong lock is an error even if there is nothing to change.
	if err := a.CheckLock(prefix); err != nil {
		return err
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	// Read the file and compare before taking the lock. The lock makes others wait, and from then
	// on these keys need a token.
	want, err := trees.LoadUnlessInterrupted(cmd.Context(), a, path, prefix, f)
	if err != nil {
		return err
	}
	counted, compared := trees.ShowKeysRead(cmd.Context(), a, "comparing with "+prefix)
	p, err := want.Review(counted, c, path, prefix, f)
	compared()
	if err != nil {
		return err
	}
	if p.Refused != nil || f.Dry || len(p.Changes) == 0 {
		return cmp.Or(p.Show(cmd.Context(), a, f), p.Refused)
	}
	asks := f.Prune && !a.Flags.Yes
	if asks {
		if err := p.Show(cmd.Context(), a, f); err != nil {
			return err
		}
		if err := cli.Confirm(cmd.Context(), a, "", "Apply this plan, which deletes "+trees.CountOf(p.Count(tree.Delete), "key")+"?"); err != nil {
			return err
		}
	}
	counted, hide := trees.ShowKeysRead(cmd.Context(), a, "applying the changes to "+prefix)
	defer hide()
	return cli.AsRefusal(a.WithToken(counted, c, prefix, f.Wait, func(ctx context.Context, token uint64) error {
		// The previous holder of the lock may have changed keys, so plan again. But a plan that the
		// user has agreed to stays as it is. It fails if one of its keys has changed.
		if !asks && !p.Have.IsCurrent(ctx, c.Client) {
			if p, err = want.Plan(ctx, c.Client, prefix, f.Prune); err != nil {
				return err
			}
		}
		if !asks {
			if err := cmp.Or(p.Show(cmd.Context(), a, f), trees.CheckPlanSize(p, f)); err != nil || len(p.Changes) == 0 {
				return err
			}
		}
		return commitPlan(ctx, a, c.Client, p, token, f)
	}))
}

// commitPlan writes the changes. Only a plan with --in-parts can have several transactions.
func commitPlan(ctx context.Context, a *cli.App, c *client.Client, p *trees.Plan, token uint64, f *trees.Flags) error {
	applied, revision := 0, uint64(0)
	count, hide := a.Progress.ShowCount("applying the changes", len(p.Changes))
	defer hide()
	calls, cancel := withGrace(ctx)
	defer cancel()
	for _, changes := range p.Split(fsm.MaxTxnOps) {
		if ctx.Err() != nil {
			return fmt.Errorf("stopped after %d of %d changes: %w\nThe others were not applied. Run the command again for the rest", applied, len(p.Changes), context.Cause(ctx))
		}
		done, err := c.Txn(calls, p.Have.Prefix, trees.OpsOf(p.Have, changes), client.Fence(token), client.Reason(f.Reason))
		if err != nil {
			if applied > 0 {
				cli.Notef(a, "fencekv: %d of %d changes were applied, then a part failed\nRun the command again for the rest. The error below is only about that part.\n", applied, len(p.Changes))
			}
			return explainFailure(a, err, changes)
		}
		applied, revision = applied+len(changes), done.Revision
		count.Store(int64(applied))
	}
	fmt.Fprintf(a.Stderr, "%s applied%s\n", trees.CountOf(applied, "change"), cli.AtRevision(f.Revisions, revision))
	return nil
}

// withGrace returns a context that ends half a second after ctx. So a write that is under way at
// Ctrl-C usually gets its response, and its outcome is known.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(500*time.Millisecond, cancel) })
	return calls, func() {
		stop()
		cancel()
	}
}

// valueRefusals are the refusals that are about a value in the file, not about the token.
var valueRefusals = map[client.Code]bool{
	wire.CodeSchemaViolation: true, wire.CodeSchemaInvalid: true, wire.CodeRevisionMismatch: true, wire.CodeKeyNotFound: true, wire.CodeLimitExceeded: true,
}

// explainFailure returns the error for a failed transaction. If one value is the reason, it prints
// where that value is in the file.
func explainFailure(a *cli.App, err error, changes []tree.Change) error {
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		cli.Notef(a, "fencekv: %v\nThe outcome is unknown. Run the command again: it only makes the changes that are missing.\n", err)
		return cli.ExitStatus(wire.ExitUnknown)
	}
	problem, refused := errors.AsType[*client.Problem](err)
	if refused && a.Flags.Output != cli.AsJSON && (problem.Code == wire.CodeRevisionMismatch || problem.Code == wire.CodeKeyNotFound) {
		cli.Notef(a, "fencekv: %s has changed since the plan was made\nNothing was applied. Run the command again to see the new plan.\n", term.Printable(problem.Key))
		info, _ := wire.Lookup(problem.Code)
		return cli.ExitStatus(info.Exit)
	}
	if refused && valueRefusals[problem.Code] && problem.FailedOp != nil && int(*problem.FailedOp) < len(changes) {
		if at := changes[*problem.FailedOp].Want.Position; at != "" {
			fmt.Fprintf(a.Stderr, "%s:\n", term.Printable(at))
		}
	}
	return cli.AsRefusal(err)
}
