package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treecheck"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

func ImportCommand(a *cli.App) *cobra.Command {
	f := plans.Flags{IsImport: true}
	cmd := &cobra.Command{
		Use:   "import FILE|DIR|- PREFIX/",
		Short: "Load the values of a file one by one, however many there are",
		Long: `Load the values of a file or directory under a prefix. It reads the same formats
as apply, and takes the lock of the prefix, or uses the token you give.

A value that the store refuses is reported with its line, and the others are
still written. The exit code is then that of the last refusal. Readers can see a
part of the values, except of those that a tree schema accepts together.

Keys that already have their value are left alone, so you can run it again. To
change keys together, or to delete those that are not in the file, use apply.

If the file would revert a hotfix, import writes nothing, and names the keys.
Here, --replace-hotfix also takes PREFIX/, for all keys except passwords.`,
		Example:           "  fencekv import customers.json customers/",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles, cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return trees.Report(a, importFile(cmd.Context(), a, args[0], args[1], &f))
		},
	}
	f.DefineFormat(cmd)
	f.DefineRecordKinds(cmd)
	f.DefineFull(cmd)
	f.DefineReplaceHotfix(cmd)
	cmd.Flags().BoolVar(&f.Dry, "dry-run", false, "only show what would change")
	cmd.Flags().StringVar(&f.Reason, "reason", "", "`text` kept in the history")
	cli.DefineWait(cmd, &f.Wait)
	return cmd
}

func importFile(ctx context.Context, a *cli.App, path, prefix string, f *plans.Flags) error {
	if err := cmp.Or(trees.ParsePrefix(prefix), f.CheckExceptions()); err != nil {
		return err
	}
	if err := a.CheckLock(prefix); err != nil {
		return err
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	// Compare before taking the lock. It makes others wait, and from then on these keys need a token.
	want, err := treefile.Load(ctx, a, path, prefix, &f.Flags)
	if err == nil && want.Mistakes != nil {
		err = want.Mistakes
	}
	warnings := treecheck.WarnOfEncrypted(want, a, []string{path, prefix}, &f.Flags)
	if err != nil {
		cli.NoteCauses(a, warnings)
		return err
	}
	want.Notes = append(want.Notes, warnings...)
	ctx, hide := trees.ShowKeysRead(ctx, a, "importing into "+prefix)
	defer hide()
	p, err := plans.New(ctx, c.Client, want, prefix, false)
	if err != nil {
		cli.NoteCauses(a, warnings)
		return err
	}
	if err := p.CheckHotfixes(ctx, a, f); err != nil {
		return cli.AsRefusal(err)
	}
	p.NoteOthers(ctx, a, f)
	if f.Dry || len(p.Changes) == 0 {
		if err = cmp.Or(p.Show(ctx, a, f), p.Refused); err == nil {
			f.NoteHeld(a)
		}
		return err
	}
	if p.Refused != nil {
		return p.Refused
	}
	p.NoteFiles(a, f)
	return cli.AsRefusal(a.WithToken(ctx, c, prefix, f.Wait, f.Reason, func(ctx context.Context, token uint64) error {
		reviewed := p // the previous holder of the lock may have changed keys
		if p, err = reviewed.RefreshChecked(ctx, a, c, f); err != nil {
			return err
		}
		if p.Refused != nil {
			return p.Refused
		}
		p.NoteHotfixesSince(ctx, a, f, reviewed)
		ctx = calltrace.WithIDSuffix(ctx, history.PlanMark)
		sent, hide := a.Progress.ShowCount("writing the values", len(p.Changes))
		defer hide()
		run := &importRun{
			app: a, client: c.Client, plan: p, sent: sent,
			options: []client.WriteOption{client.Fence(token), client.Reason(f.Reason), p.PartOf(f)},
		}
		for _, part := range p.Split(fsm.MaxTxnOps) {
			if err := run.write(ctx, part); err != nil {
				cli.Notef(a, "fencekv: the import has stopped after at least %d of %d values\nRun the command again for the rest. The error below is only about the last part.\n", run.Written, len(p.Changes))
				return plans.ExplainFailure(a, err, nil)
			}
		}
		if run.Refused == 0 {
			f.NoteHeld(a)
		}
		return run.report()
	}))
}

// importRun counts what an import has done. It is also the output of -o json.
type importRun struct {
	Written int `json:"written"`
	Refused int `json:"refused"`

	app     *cli.App
	client  *client.Client
	plan    *plans.Plan
	options []client.WriteOption
	sent    *atomic.Int64
	exit    cli.ExitStatus // of the last refusal
}

// write writes changes, which must fit into a transaction. It returns an error if the import can't continue.
func (r *importRun) write(ctx context.Context, changes []tree.Change) error {
	together, err := r.writeTogether(ctx, r.underTreeSchemas(ctx, changes))
	if err != nil {
		return err
	}
	written := map[string]bool{}
	for _, c := range together {
		written[c.Key] = true
	}
	r.Written += len(together)
	r.sent.Add(int64(len(together)))
	rest := slices.DeleteFunc(slices.Clone(changes), func(c tree.Change) bool { return written[c.Key] })
	for batch := range slices.Chunk(rest, client.MaxBatch) {
		results, err := r.client.Batch(ctx, r.plan.Ops(batch), r.options...)
		if err == nil {
			err = r.count(batch, results)
		}
		if err != nil {
			return err
		}
		r.sent.Add(int64(len(batch)))
	}
	return nil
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
			r.Refused, r.exit = r.Refused+1, cli.ExitStatus(info.Exit)
			c := changes[i]
			cli.Notef(r.app, "%s\n", term.Printable(fmt.Sprintf("%s: %s: %s: %s", c.Want.Position, r.plan.Have.Prefix+c.Key, problem.Code, problem.Detail)))
		}
	}
	return stop
}

func (r *importRun) report() (err error) {
	cli.NoteLines(r.app, treecheck.ExplainNotes(r.app.ScreenOf(r.app.Stderr), r.plan.Want.Notes))
	r.plan.NoteOverwritten(r.app)
	if r.app.Flags.Output == cli.AsJSON {
		err = r.app.ShowAs(r, nil)
	} else {
		summary := fmt.Sprintf("%d written, %d refused", r.Written, r.Refused)
		if len(r.plan.Want.Tree) > len(r.plan.Changes) {
			summary += ", the others are there already"
		}
		_, err = fmt.Fprintln(r.app.Stdout, summary)
	}
	if err == nil && r.Refused > 0 {
		return r.exit
	}
	return err
}
