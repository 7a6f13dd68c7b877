package config

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func ApplyCommand(a *cli.App) *cobra.Command {
	var f plans.Flags
	var r rollout.Flags
	var in input
	cmd := &cobra.Command{
		Use:   "apply TARGET  |  apply FILE|DIR|- PREFIX/  |  apply PLAN|-",
		Short: "Write a file of configuration to the keys under a prefix",
		Long: `Write configuration from files to the keys under a prefix, in one transaction.
The command diff shows the changes without making them.

If consumers follow the prefix, apply tries the change for a minute on one
consumer of each service, then on a quarter, then on all. If a consumer fails,
apply undoes the change. It refuses to revert a hotfix or apply a broken file.

TARGET is a YAML file that names the files, their prefix and the rollout. It
deletes the keys that the files lack, see docs/configure/files.md. With FILE
and PREFIX/ instead, apply deletes keys only with --prune.

PLAN is a file from fencekv diff --out. apply makes exactly its changes, or
exits with 4 if anything under the prefix has changed since.
` + help.Details + `
Before it deletes keys, apply shows the plan and asks. A script must pass --yes.
Keys that expire stay, unless the file names them.

If the store would refuse the changes, apply says why and writes nothing.
Otherwise it takes the lock of the prefix, or uses the token you give.

` + rollout.Help + `

FILE can also be the output of consul kv export, or of etcdctl get --prefix -w
json. Its keys must be under PREFIX/ unless you give --from, and Consul's flags
are left out. --in-parts reads an export of any size.

See docs/configure/files.md for formats, types, large changes, copies and
excluded keys, and docs/develop/lock.md for --run.`,
		Example:           "  fencekv apply prod.target.yaml\n  fencekv apply web.yaml app/web/ --reason 'raise the limits'\n  fencekv apply --from-prefix app/staging/ app/prod/ --exclude db/\n  fencekv apply web.plan\n  etcdctl get --prefix /app/ -w json >app.json && fencekv apply app.json app/",
		Args:              in.checkArgs,
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles, cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := apply(a, cmd, args, &in, &f, &r)
			if err == nil {
				f.NoteHeld(a) // for a run that had nothing to write
			}
			return trees.Report(a, err)
		},
	}
	f.Define(cmd)
	f.DefineExceptions(cmd)
	r.Define(cmd)
	r.DefineCheck(cmd)
	f.Run.Define(cmd)
	cmd.Flags().BoolVar(&f.Dry, "dry-run", false, "only show what would change, and whether the store would accept it")
	cmd.Flags().StringVar(&f.Reason, "reason", "", "`text` kept in the history")
	cli.DefineWait(cmd, &f.Wait)
	cmd.Flag("wait").Usage = "how long to wait for the lock; by default, until other rollouts end, or else 20s"
	cmd.Flag("wait").DefValue = "0s" // so that the help adds no second default
	cli.DefineNoLock(cmd)
	groupApplyFlags(cmd)
	return cmd
}

// apply changes the keys under a prefix to those of a source, or as a saved plan says. With
// --dry-run it only shows the changes.
func apply(a *cli.App, cmd *cobra.Command, args []string, in *input, f *plans.Flags, r *rollout.Flags) error {
	if err := a.CheckNoLock(cmd); err != nil {
		return err
	}
	if err := in.open(a, cmd, args, f, r); err != nil {
		return err
	}
	c, err := a.Caller()
	if err := cmp.Or(err, a.CheckLock(in.prefix()), f.Run.Complete(a)); err != nil {
		return err
	}
	r.CompleteTakeOver(a)
	// This comes before the review, because the advice of its refusals is wrong for an old run.
	if err := f.Run.Check(cmd.Context(), a, c, in.prefix()); err != nil {
		return err
	}
	// Read the file and compare before taking the lock. The lock makes others wait, and from then
	// on these keys need a token.
	p, err := in.review(cmd.Context(), a, c, f)
	if err != nil {
		return err
	}
	prefix := p.Have.Prefix
	// A run with a number needs the lock even without changes, because an older run may be about to make some.
	needsLock := len(p.Changes) > 0 || f.Run.IsGiven()
	if p.Refused != nil || f.Dry || !needsLock {
		if err := cmp.Or(p.Show(cmd.Context(), a, f), p.Refused); err != nil {
			return err
		}
		p.NoteOthers(cmd.Context(), a, f)
		if f.Dry {
			return in.preview(a, cmd, c, p, r)
		}
		return r.Verify(cmd.Context(), a, c, p, f, in.owesProductionQuestion(a, f))
	}
	question := in.question(a, p, f)
	if in.mayBeMistyped(cmd, p) {
		if in.saved != nil || a.Flags.Yes || !cli.CanAsk(a) {
			return fmt.Errorf("%w. Nothing was changed", emptyPrefix(p))
		}
		if err := r.TurnOffWithoutConsumers(cmd.Context(), c, prefix); err != nil {
			return err
		}
		question = firstValuesQuestion(prefix, r)
	}
	takeOver, err := r.TakeOverQuestion(cmd.Context(), a, c, p)
	if err != nil {
		return cli.AsRefusal(err)
	}
	questions := slices.DeleteFunc([]string{takeOver, question}, func(q string) bool { return q == "" })
	asks := len(questions) > 0
	if asks {
		if err := p.Show(cmd.Context(), a, f); err != nil {
			return err
		}
	}
	p.NoteOthers(cmd.Context(), a, f)
	if f.HasNotes(a) && len(p.Changes) > 0 {
		r.WarnOfSickness(cmd.Context(), a, c, prefix, asks)
	}
	for _, question := range questions {
		if err := cli.Confirm(cmd.Context(), a, "", question); err != nil {
			return err
		}
	}
	if err := r.AwaitRecovery(cmd.Context(), a, c, p, f); err != nil {
		return cli.AsRefusal(err)
	}
	counted, hide := trees.ShowKeysRead(cmd.Context(), a, "applying the changes to "+prefix)
	defer hide()
	return cli.AsRefusal(r.WithLock(counted, a, c, prefix, f, func(ctx context.Context, token uint64) (err error) {
		defer func() { f.Run.End(ctx, a, c, prefix, err) }()
		hadChanges := len(p.Changes) > 0
		var status *wire.RolloutStatus
		if !hadChanges { // before the record is written, because a program that follows raw keys then tries them again
			if status, err = r.ReadToVerify(ctx, c, prefix); err != nil {
				return err
			}
		}
		if err := f.Run.Start(ctx, a, c, prefix, func() bool { return r.FreesSpace(ctx, c, p) }); err != nil {
			return err
		}
		// The previous holder of the lock may have changed keys, so plan again. But a plan that the
		// user has agreed to stays as it is.
		if asks {
			err = checkAgreed(ctx, a, p, f)
		} else {
			p, err = planAgain(cmd.Context(), ctx, a, c, p, f)
		}
		switch {
		case err != nil:
			return err
		case len(p.Changes) == 0 && !hadChanges:
			return r.VerifyLocked(ctx, a, c, p, token, f, status)
		case r.On:
			return r.Run(ctx, a, c, p, token, f)
		}
		return p.Write(ctx, a, c, token, f)
	}))
}

// checkAgreed is for a plan that the user has agreed to. It fails later if one of its keys has changed. With --run,
// no other key may have changed either, or a change of an older run would stay.
func checkAgreed(ctx context.Context, a *cli.App, p *plans.Plan, f *plans.Flags) error {
	if f.Run.IsGiven() {
		if err := p.CheckCurrent(ctx); err != nil {
			return err
		}
	}
	if err := p.RefreshLeased(ctx, a); err != nil {
		return err
	}
	if err := p.CheckHotfixesAgain(ctx, a, f, p); err != nil {
		return err
	}
	return p.Refused
}

// planAgain shows and returns the plan for the keys that the store has under the lock. ctx ends with the lock, and
// command only at Ctrl-C.
func planAgain(command, ctx context.Context, a *cli.App, c *cli.Caller, reviewed *plans.Plan, f *plans.Flags) (*plans.Plan, error) {
	p, err := reviewed.RefreshChecked(ctx, a, c, f)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(p.Show(command, a, f), p.Refused, plans.CheckPlanSize(p, f), checkUnasked(a, p, f)); err != nil {
		return nil, err
	}
	if len(p.Changes) > 0 {
		p.NoteHotfixesSince(ctx, a, f, reviewed)
	}
	return p, nil
}
