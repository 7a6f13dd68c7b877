package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func applyCommand(a *app) *cobra.Command {
	var f treeFlags
	cmd := &cobra.Command{
		Use:   "apply FILE|DIR|- PREFIX/",
		Short: "Write a file of configuration to the keys under a prefix",
		Long: `Write a file of configuration to the keys under a prefix. It can also be a
directory with one file for each key. See what would change with fencekv diff.

Keys that are not in the file stay, unless you give --prune. With --prune, apply
shows the plan and asks first. A script must pass --yes. An empty file is
refused, because it would delete everything.

All changes are one transaction, so readers see all of them or none. It can
have 4,000 changes and 4 MiB. If the store would refuse the changes, apply says
why and writes nothing. Otherwise it takes the lock of the prefix, or uses the
token you give.

FILE can also be the output of consul kv export, or of etcdctl get --prefix
-w json. Its keys keep their names, without a leading slash, and must be under
PREFIX/ unless you give --from. The plan lists what is left out: locks, keys
with a lease, folders and flags. A large export needs --in-parts.`,
		Example:           "  fencekv apply web.yaml app/web/ --reason 'raise the limits'\n  etcdctl get --prefix /app/ -w json | fencekv apply - app/ --format etcd",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: byPosition(completeFiles, completeKeys(a)),
		RunE:              func(cmd *cobra.Command, args []string) error { return a.apply(cmd, args, &f) },
	}
	f.define(cmd)
	cmd.Flags().BoolVar(&f.dry, "dry-run", false, "only show what would change, and whether the store would accept it")
	cmd.Flags().StringVar(&f.reason, "reason", "", "`text` kept in the history")
	cmd.Flags().DurationVar(&f.wait, "wait", 2*time.Second, "how long to wait for the lock of the prefix, unless you give a token")
	return cmd
}

// apply changes the keys under a prefix to those of a file. With --dry-run it only shows the
// changes.
func (a *app) apply(cmd *cobra.Command, args []string, f *treeFlags) error {
	path, prefix := args[0], args[1]
	if err := parsePrefix(prefix); err != nil {
		return err
	}
	// Check this first, so that a wrong lock is an error even if there is nothing to change.
	if err := a.checkLock(prefix); err != nil {
		return err
	}
	c, err := a.caller()
	if err != nil {
		return err
	}
	// Read the file and compare before taking the lock. The lock makes others wait, and from then
	// on these keys need a token.
	want, err := a.loadTree(path, prefix, f)
	if err != nil {
		return err
	}
	compared := a.progress.show("comparing with " + prefix)
	p, err := want.review(cmd.Context(), c.Client, path, prefix, f)
	compared()
	if err != nil {
		return err
	}
	if p.refused != nil || f.dry || len(p.changes) == 0 {
		return cmp.Or(p.show(a, f.revisions), p.refused)
	}
	asks := f.prune && !a.flags.yes
	if asks {
		if err := p.show(a, f.revisions); err != nil {
			return err
		}
		if err := confirm(cmd.Context(), a, "", "Apply this plan, which deletes "+countOf(p.count(tree.Delete), "key")+"?"); err != nil {
			return err
		}
	}
	defer a.progress.show("applying the changes to " + prefix)()
	return asRefusal(a.withToken(cmd.Context(), c, prefix, f.wait, func(ctx context.Context, token uint64) error {
		// The previous holder of the lock may have changed keys, so plan again. But a plan that the
		// user has agreed to stays as it is. It fails if one of its keys has changed.
		if !asks && !p.have.isCurrent(ctx, c.Client) {
			if p, err = want.plan(ctx, c.Client, prefix, f.prune); err != nil {
				return err
			}
		}
		if !asks {
			if err := cmp.Or(p.show(a, f.revisions), checkPlanSize(path, p, f)); err != nil || len(p.changes) == 0 {
				return err
			}
		}
		return a.commitPlan(ctx, c.Client, p, token, f)
	}))
}

// commitPlan writes the changes. Only a plan with --in-parts can have several transactions.
func (a *app) commitPlan(ctx context.Context, c *client.Client, p *changePlan, token uint64, f *treeFlags) error {
	applied, revision := 0, uint64(0)
	for _, changes := range p.split(fsm.MaxTxnOps) {
		done, err := c.Txn(ctx, p.have.prefix, opsOf(p.have, changes), client.Fence(token), client.Reason(f.reason))
		if err != nil {
			if applied > 0 {
				notef(a, "fencekv: %d of %d changes were applied, then a part failed\nRun the command again for the rest. The error below is only about that part.\n", applied, len(p.changes))
			}
			return a.explainFailure(err, changes)
		}
		applied, revision = applied+len(changes), done.Revision
	}
	fmt.Fprintf(a.stderr, "%s applied%s\n", countOf(applied, "change"), atRevision(f.revisions, revision))
	return nil
}

// valueRefusals are the refusals that are about a value in the file, not about the token.
var valueRefusals = map[client.Code]bool{
	wire.CodeSchemaViolation: true, wire.CodeSchemaInvalid: true, wire.CodeRevisionMismatch: true, wire.CodeKeyNotFound: true, wire.CodeLimitExceeded: true,
}

// explainFailure returns the error for a failed transaction. If one value is the reason, it prints
// where that value is in the file.
func (a *app) explainFailure(err error, changes []tree.Change) error {
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		notef(a, "fencekv: %v\nThe outcome is unknown. Run the command again: it only makes the changes that are missing.\n", err)
		return exitStatus(wire.ExitUnknown)
	}
	problem, refused := errors.AsType[*client.Problem](err)
	if refused && a.flags.output != asJSON && (problem.Code == wire.CodeRevisionMismatch || problem.Code == wire.CodeKeyNotFound) {
		notef(a, "fencekv: %s has changed since the plan was made\nNothing was applied. Run the command again to see the new plan.\n", printable(problem.Key))
		info, _ := wire.Lookup(problem.Code)
		return exitStatus(info.Exit)
	}
	if refused && valueRefusals[problem.Code] && problem.FailedOp != nil && int(*problem.FailedOp) < len(changes) {
		if at := changes[*problem.FailedOp].Want.Position; at != "" {
			fmt.Fprintf(a.stderr, "%s:\n", printable(at))
		}
	}
	return asRefusal(err)
}
