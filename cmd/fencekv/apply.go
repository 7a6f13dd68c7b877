package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// split divides the changes into parts of at most so many, with no more bytes than a transaction can
// have. Deletes stay last.
func (p *changePlan) split(most int) (parts [][]tree.Change) {
	start, bytes := 0, 0
	for i, c := range p.changes {
		if bytes += p.sizeOf(c); i-start == most || bytes > fsm.MaxTxnBytes {
			parts = append(parts, p.changes[start:i])
			start, bytes = i, p.sizeOf(c)
		}
	}
	return append(parts, p.changes[start:])
}

// sizeOf returns the bytes that a change adds to a transaction.
func (p *changePlan) sizeOf(c tree.Change) int {
	return len(p.have.prefix) + len(c.Key) + len(c.Want.ContentType) + len(c.Want.Data)
}

// checkPlan returns an error if the store would refuse the changes for any other reason than the
// lock. It says where in the files the reasons are.
func checkPlan(ctx context.Context, c *client.Client, path string, p *changePlan, f *treeFlags) error {
	t, changes := p.have, p.changes
	if len(changes) == 0 {
		return nil
	}
	if deletesAll(t, changes) {
		return fmt.Errorf("%s contains no keys, so this would delete all %d under %s\nList the keys to keep, or use fencekv delete", path, len(changes), t.prefix)
	}
	if err := checkPlanSize(path, p, f); err != nil {
		return err
	}
	var found mistakes
	for _, part := range p.split(fsm.MaxTxnOps) {
		refusals, err := c.CheckTxn(ctx, t.prefix, opsOf(t, part), client.Reason(f.reason))
		if err != nil {
			return asRefusal(err)
		}
		found = append(found, locateRefusals(path, part, refusals)...)
	}
	if found == nil {
		return nil
	}
	return found
}

// locateRefusals turns the refusals of a transaction into mistakes in the files.
func locateRefusals(path string, changes []tree.Change, refusals []client.Problem) (found mistakes) {
	for _, p := range refusals {
		switch {
		case p.Code == wire.CodeRevisionMismatch || p.Code == wire.CodeKeyNotFound:
		// Somebody has just changed the key. That is no mistake in the file.
		case p.FailedOp == nil || changes[*p.FailedOp].Kind == tree.Delete:
			found = append(found, &tree.Error{File: path, Text: p.Detail})
		case len(p.Violations) == 0:
			found.add(changes[*p.FailedOp].Want, "", "%s", p.Detail)
		default:
			for _, v := range p.Violations {
				found.add(changes[*p.FailedOp].Want, v.At, "%s%s %s", p.Key, v.At, v.Message)
			}
		}
	}
	return found
}

// checkPlanSize returns an error if the changes must fit into one transaction, and do not.
func checkPlanSize(path string, p *changePlan, f *treeFlags) error {
	if f.inParts {
		return nil
	}
	t, changes := p.have, p.changes
	bytes, deletes := 0, 0
	parts := map[string]int{} // number of changes by the first segment of the key
	largest := ""
	for _, c := range changes {
		bytes += p.sizeOf(c)
		if c.Kind == tree.Delete {
			deletes++
		}
		if part, _, nested := strings.Cut(c.Key, "/"); nested && c.Kind != tree.Delete {
			if parts[part]++; parts[part] > parts[largest] {
				largest = part
			}
		}
	}
	size, limit := fmt.Sprintf("%d changes", len(changes)), fsm.MaxTxnOps
	if len(changes) <= fsm.MaxTxnOps {
		size, limit = fmt.Sprintf("%d bytes of keys and values", bytes), fsm.MaxTxnBytes
		if bytes <= fsm.MaxTxnBytes {
			return nil
		}
	}
	advice := "Apply a part of it first, without --prune, and then all of it"
	if p.want.imported {
		advice = "Add --in-parts, and start the readers when it has finished. Nothing was changed"
	} else if deletes > fsm.MaxTxnOps {
		advice = fmt.Sprintf("Delete some of the keys first: write all to a file with fencekv export %s FILE, remove up to %d of them from it, and run fencekv apply FILE %s --prune",
			t.prefix, fsm.MaxTxnOps, t.prefix)
	} else if info, err := os.Stat(path); err == nil && info.IsDir() && largest != "" {
		advice = fmt.Sprintf("Apply a part of it first, for example with fencekv apply %s %s, and then all of it",
			filepath.Join(path, largest), t.prefix+largest+"/")
	}
	return fmt.Errorf("%s are too much for one transaction, which can have %d\n%s", size, limit, advice)
}

// deletesAll reports whether changes delete every key. Usually that is a mistake: the file is
// empty, because the program that should have written it has failed.
func deletesAll(t *keyTree, changes []tree.Change) bool {
	kept := slices.ContainsFunc(changes, func(c tree.Change) bool { return c.Kind != tree.Delete })
	return !kept && len(changes) > 0 && len(changes) == len(t.values)
}

// opsOf returns the operations for changes. They fail if a key has changed since t was read.
func opsOf(t *keyTree, changes []tree.Change) []client.Op {
	ops := make([]client.Op, 0, len(changes))
	for _, change := range changes {
		key, condition := t.prefix+change.Key, client.AtRevision(t.revisions[change.Key])
		if change.Kind == tree.Delete {
			ops = append(ops, client.DeleteOp(key, condition))
		} else {
			ops = append(ops, client.PutOp(key, change.Want.Data, condition).WithContentType(change.Want.ContentType))
		}
	}
	return ops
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
