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
	"github.com/fencekv/fencekv/httpapi/wire"
)

func importCommand(a *app) *cobra.Command {
	var f treeFlags
	cmd := &cobra.Command{
		Use:   "import FILE|DIR|- PREFIX/",
		Short: "Load the values of a file one by one, however many there are",
		Long: `Load the values of a file or directory under a prefix. It reads the same formats
as apply, and takes the lock of the prefix, or uses the token you give.

Each value is a write of its own, so readers can see a part of them. A value
that the store refuses is reported with its line, and the others are still
written. The exit code is then that of the last refusal.

Keys that already have their value are left alone, so you can run it again. To
change keys together, or to delete those that are not in the file, use apply.`,
		Example:           "  fencekv import customers.json customers/",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: byPosition(completeFiles, completeKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return importFile(cmd.Context(), a, args[0], args[1], &f)
		},
	}
	f.defineFormat(cmd)
	cmd.Flags().BoolVar(&f.dry, "dry-run", false, "only show what would change")
	cmd.Flags().StringVar(&f.reason, "reason", "", "`text` kept in the history")
	cmd.Flags().DurationVar(&f.wait, "wait", 2*time.Second, "how long to wait for the lock of the prefix, unless you give a token")
	return cmd
}

func importFile(ctx context.Context, a *app, path, prefix string, f *treeFlags) error {
	if err := parsePrefix(prefix); err != nil {
		return err
	}
	if err := a.checkLock(prefix); err != nil {
		return err
	}
	c, err := a.caller()
	if err != nil {
		return err
	}
	// Compare before taking the lock. It makes others wait, and from then on these keys need a token.
	want, err := a.loadTree(path, prefix, f)
	if err != nil {
		return err
	}
	if want.mistakes != nil {
		return want.mistakes
	}
	defer a.progress.show("importing into " + prefix)()
	p, err := want.plan(ctx, c.Client, prefix, false)
	if err != nil {
		return err
	}
	if f.dry || len(p.changes) == 0 {
		return p.show(a, false)
	}
	return asRefusal(a.withToken(ctx, c, prefix, f.wait, func(ctx context.Context, token uint64) error {
		if !p.have.isCurrent(ctx, c.Client) { // the previous holder of the lock may have changed keys
			if p, err = want.plan(ctx, c.Client, prefix, false); err != nil {
				return err
			}
		}
		run := &importRun{app: a, plan: p}
		for _, part := range p.split(client.MaxBatch) {
			results, err := c.Batch(ctx, opsOf(p.have, part), client.Fence(token), client.Reason(f.reason))
			if err == nil {
				err = run.count(part, results)
			}
			if err != nil {
				notef(a, "fencekv: the import has stopped after at least %d of %d values\nRun the command again for the rest. The error below is only about the last part.\n", run.Written, len(p.changes))
				return a.explainFailure(err, nil)
			}
		}
		return run.report()
	}))
}

// importRun counts what an import has done. It is also the output of -o json.
type importRun struct {
	Written int `json:"written"`
	Refused int `json:"refused"`

	app  *app
	plan *changePlan
	exit exitStatus // of the last refusal
}

// count prints the refusals among results. It returns an error if the import can't continue, because
// an outcome is unknown or the lock is lost.
func (r *importRun) count(changes []tree.Change, results []client.Result) (stop error) {
	for i, result := range results {
		problem, refused := errors.AsType[*client.Problem](result.Err)
		_, unknown := errors.AsType[*client.UnknownError](result.Err)
		info, _ := wire.Lookup(client.CodeOf(result.Err))
		switch {
		case !refused:
			r.Written++
		case unknown || problem.Outcome == wire.Unknown:
			stop = result.Err
		case info.Exit == wire.ExitStaleOwner:
			stop = cmp.Or(stop, result.Err)
		default:
			r.Refused, r.exit = r.Refused+1, exitStatus(info.Exit)
			c := changes[i]
			notef(r.app, "%s\n", printable(fmt.Sprintf("%s: %s: %s: %s", c.Want.Position, r.plan.have.prefix+c.Key, problem.Code, problem.Detail)))
		}
	}
	return stop
}

func (r *importRun) report() (err error) {
	for _, note := range r.plan.want.notes {
		notef(r.app, "%s\n", note)
	}
	if r.app.flags.output == asJSON {
		err = r.app.showAs(r, nil)
	} else {
		_, err = fmt.Fprintf(r.app.stdout, "%d written, %d refused, the others are there already\n", r.Written, r.Refused)
	}
	if err == nil && r.Refused > 0 {
		return r.exit
	}
	return err
}
