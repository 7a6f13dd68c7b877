package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// treeRollback is one run of rollback PREFIX/.
type treeRollback struct {
	app    *cli.App
	caller *cli.Caller
	write  *cli.WriteFlags
	flags  *plans.Flags
	prefix string
	to     uint64   // 0 undoes the last change
	only   []uint64 // the changes to undo instead; nil without --only
	repeat bool     // write has the request base of an earlier try
}

func rollbackTree(a *cli.App, cmd *cobra.Command, args, only []string, write *cli.WriteFlags, f *plans.Flags) (err error) {
	r := &treeRollback{app: a, write: write, flags: f, prefix: args[0], repeat: cmd.Flags().Changed("request-base")}
	if len(args) == 2 {
		if r.to, err = parseRevision(args[1]); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("only") && (len(only) == 0 || r.to != 0) {
		return errors.New("--only needs the revisions to undo, and no revision to go back to")
	}
	for _, text := range only {
		revision, err := parseRevision(text)
		if err != nil {
			return err
		}
		r.only = append(r.only, revision)
	}
	_, badRepeat := write.Options(cmd, 0)
	err = cmp.Or(
		trees.ParsePrefix(r.prefix), a.CheckLock(r.prefix), cli.RefuseFlags(cmd, "a prefix", "sequence", "if-revision", "no-lock"),
		badRepeat,
	)
	if err != nil {
		return err
	}
	if r.caller, err = a.Caller(); err != nil {
		return err
	}
	defer a.Progress.Show("rolling back " + r.prefix)()
	return trees.Report(a, r.run(cmd.Context()))
}

// parseRevision parses a revision that the user has copied from the history.
func parseRevision(text string) (uint64, error) {
	revision, err := wire.ParseNumber(text)
	if err != nil || revision == 0 {
		return 0, fmt.Errorf("%q is not a revision\nName a number that fencekv history lists for the prefix", text)
	}
	return revision, nil
}

func (r *treeRollback) run(ctx context.Context) error {
	if done, err := r.findEarlierTry(ctx); done || err != nil {
		return err
	}
	plan, err := r.caller.CheckRollback(ctx, r.prefix, r.to, r.options()...)
	if err != nil {
		return cli.AsRefusal(err)
	}
	// A repeat is about the tree that the first try saw, whatever has become of that try.
	reviewed := plan.StoreRevision
	if r.repeat {
		reviewed = r.write.RequestBase
	}
	if err := r.checkTarget(ctx, plan, reviewed); err != nil {
		return err
	}
	if err := r.show(ctx, plan); err != nil {
		return err
	}
	if len(plan.Refusals) > 0 {
		return &plan.Refusals[0]
	}
	var held cli.HeldNotes
	if r.namesTarget() { // otherwise checkTarget has named the change
		plans.NoteHotfixesOfRollback(ctx, held.Hold(r.app), r.caller.Client, r.prefix, plan)
	}
	if len(plan.Keys) > 0 && r.app.Flags.Output != cli.AsJSON {
		trees.NoteLocks(ctx, r.app, r.caller.Client, r.prefix)
	}
	if plan.Parts > 1 && r.app.Flags.Output != cli.AsJSON {
		cli.Notef(r.app, "It takes %d transactions, so readers can see a part of the keys.\nIf it is interrupted, run it again.\n", plan.Parts)
	}
	warning := rollbackWarning{r.app, plans.FailedValuesOfRollback(plan), r.write.Now}
	if r.flags.Dry || len(plan.Keys) == 0 {
		held.Print(r.app)
		warning.print()
		return nil
	}
	if err := warning.around(func() error { return r.confirmAndCommit(ctx, plan, reviewed) }); err != nil {
		return err
	}
	held.Print(r.app)
	return nil
}

func (r *treeRollback) confirmAndCommit(ctx context.Context, plan *client.RollbackPlan, reviewed uint64) error {
	if err := cli.Confirm(ctx, r.app, "", "Roll back "+term.CountOf(len(plan.Keys), "key")+"?"); err != nil {
		return err
	}
	return r.app.WithToken(ctx, r.caller, r.prefix, r.write.Wait, r.write.Reason, func(ctx context.Context, token uint64) error {
		return r.commit(ctx, plan, reviewed, token)
	})
}

// options returns those that the plan and the rollback share, and some more.
func (r *treeRollback) options(more ...client.WriteOption) []client.WriteOption {
	if r.only != nil {
		more = append(more, client.Only(r.only...))
	}
	more = append(more, r.write.Urgency()...)
	return append(more, client.Reason(r.write.Reason))
}

// findEarlierTry reports whether the request that the user repeats has taken effect, and says so.
func (r *treeRollback) findEarlierTry(ctx context.Context) (bool, error) {
	if r.write.RequestID == "" {
		return false, nil
	}
	since, err := trees.ReadChanges(ctx, r.caller.Client, r.prefix, 0, client.AfterRevision(r.write.RequestBase))
	if err != nil {
		return false, err
	}
	i := slices.IndexFunc(since.Changes, func(c wire.TreeChange) bool { return c.RequestID == r.write.RequestID })
	switch {
	case i >= 0 && !since.Changes[i].Rollback:
		return false, errors.New("this request ID belongs to a change that is no rollback\nUse another ID. Nothing was changed")
	case i >= 0:
		cli.Notef(r.app, "this request has already rolled back %s, at revision %d\n", term.Printable(r.prefix), since.Changes[i].Revision)
		r.write.SetStored(r.caller, r.prefix, wire.Receipt{Revision: since.Changes[i].Revision, Now: since.Changes[i].Now, Replayed: true})
		return true, r.showNothing()
	case len(since.Changes) == 1 && since.Changes[0].Rollback && since.Changes[0].Parts > 0:
		// The first try may have been interrupted. The store knows whether these parts are its own.
	case r.repeat && (len(since.Changes) > 0 || !since.Complete):
		return false, trees.Outdated(r.prefix, since.Changes, "Nothing was changed now. Check fencekv history, and name the revision that you want.")
	}
	return false, nil
}

// showNothing gives programs the list of changes that they expect.
func (r *treeRollback) showNothing() error {
	if r.app.Flags.Output != cli.AsJSON {
		return nil
	}
	return r.app.ShowAs([]any{}, nil)
}

// namesTarget reports whether the user has given revisions, and doesn't just undo the last change.
func (r *treeRollback) namesTarget() bool { return r.to != 0 || r.only != nil }

// checkTarget refuses to undo a rollback unless the user names the revision. Otherwise a script that
// is simply run again would bring the bad change back.
func (r *treeRollback) checkTarget(ctx context.Context, plan *client.RollbackPlan, reviewed uint64) error {
	if plan.Resumes {
		cli.Notef(r.app, "This finishes a rollback that was interrupted.\n")
	}
	if r.namesTarget() || plan.Resumes {
		return nil
	}
	newest, err := trees.ReadChanges(ctx, r.caller.Client, r.prefix, 2, client.BeforeRevision(reviewed+1))
	if err != nil || len(newest.Changes) == 0 {
		return err
	}
	last := newest.Changes[0]
	isOfKey := len(last.Keys) == 1 && history.IsKeyRollback(last.Reason, last.Keys[0].Version)
	if last.Rollback || isOfKey {
		return fmt.Errorf("the last change of %s is a rollback itself\nNothing was changed. %s", r.prefix, r.adviseAfterRollback(plan))
	}
	cli.Notef(r.app, "%s\n", term.Printable(fmt.Sprintf("This undoes the change by %s at %s%s", last.Person.As(last.Author), last.At, term.Mark(last.Reason != "", ": "+last.Reason))))
	if len(newest.Changes) > 1 && last.Parts == 0 && last.Token != 0 && newest.Changes[1].Token == last.Token {
		cli.Notef(r.app, "The change before it was made under the same lock, and stays. To undo a change\nin several parts, name a revision that fencekv history lists before them.\n")
	}
	return nil
}

// adviseAfterRollback offers the command for plan, unless that would give failed values to all consumers.
func (r *treeRollback) adviseAfterRollback(plan *client.RollbackPlan) string {
	if len(plans.FailedValuesOfRollback(plan)) > 0 {
		return "It has already taken back a change whose rollout did not succeed.\nTo go further back, name a revision that fencekv history lists"
	}
	return "Name a revision that fencekv history lists.\nThis one undoes the rollback, and brings back what it has replaced:\n  " +
		r.app.Flags.Suggest("rollback", r.prefix, wire.FormatNumber(plan.To))
}

// show prints the changes of the plan with their values.
func (r *treeRollback) show(ctx context.Context, plan *client.RollbackPlan) error {
	if err := r.addValues(ctx, plan); err != nil {
		return cli.AsRefusal(err)
	}
	shown, err := plans.CompareKeys(ctx, r.caller.Client, r.prefix, plan.Keys)
	if err != nil {
		return err
	}
	target := fmt.Sprint("to revision ", plan.To)
	if r.only != nil {
		target = "of revision " + trees.JoinRevisions(r.only)
	}
	shown.Summary = fmt.Sprintf("rollback %s: %s", target, plans.CountChanges(shown.Changes))
	return shown.Show(ctx, r.app, r.flags)
}

// addValues reads the values of the plan's keys. One diff has them all, unless --only goes back to a value
// from after plan.To, or other keys have lost their history.
func (r *treeRollback) addValues(ctx context.Context, plan *client.RollbackPlan) error {
	compared := map[string]wire.KeyDiff{}
	// Ask in this direction, because plan.To can be 0, which means now as the end of a diff.
	diff, err := r.caller.Diff(ctx, r.prefix, plan.To, plan.StoreRevision, client.Values())
	if err == nil {
		for _, k := range diff.Keys {
			compared[k.Key] = k
		}
	} else if r.only == nil || client.CodeOf(err) != wire.CodeCompacted {
		return err
	}
	fill := func(key string, side, read *wire.KeyVersion) error {
		switch {
		case side == nil:
		case read != nil && read.Revision == side.Revision:
			*side = *read
		default:
			e, err := r.caller.Get(ctx, key, client.AsOf(side.Revision))
			if err != nil {
				return err
			}
			side.Value = wire.MakeValue(e.Value)
		}
		return nil
	}
	for _, k := range plan.Keys {
		if err := cmp.Or(fill(k.Key, k.Old, compared[k.Key].New), fill(k.Key, k.New, compared[k.Key].Old)); err != nil {
			return err
		}
	}
	return nil
}

// commit rolls back, unless the tree has changed since the revision reviewed. That condition also keeps
// any number of tries from taking effect twice.
func (r *treeRollback) commit(ctx context.Context, plan *client.RollbackPlan, reviewed, token uint64) error {
	to := plan.To
	if r.only != nil {
		to = 0
	}
	done, err := r.caller.Rollback(calltrace.WithIDSuffix(ctx, r.chooseMark(ctx, to)), r.prefix, to,
		r.options(client.Fence(token), client.IfUnchanged(r.prefix, reviewed), client.RequestID(r.write.RequestID))...)
	if unknown, ok := errors.AsType[*client.UnknownError](err); ok {
		unknown.RequestBase = &reviewed // for the flags that the advice names
		if refusal, ok := errors.AsType[*client.Problem](unknown.Err); ok && plan.Parts > 0 && refusal.Code != wire.CodeOutcomeUnknown {
			// A repeat of this request may only get the same refusal.
			return cli.ExitWith(r.app, wire.ExitUnknown, fmt.Errorf("%s\nTo finish it: %s", refusal.Detail, r.suggestRest(plan)))
		}
		return err
	}
	if client.CodeOf(err) == wire.CodeRevisionMismatch {
		if since, failed := trees.ReadChanges(ctx, r.caller.Client, r.prefix, 0, client.AfterRevision(reviewed)); failed == nil {
			return trees.Outdated(r.prefix, since.Changes, "Nothing was changed. Check these changes before you roll back.")
		}
	}
	if err == nil {
		r.write.SetStored(r.caller, r.prefix, done.Receipt)
		fmt.Fprintf(r.app.Stderr, "%s rolled back, at revision %d\n", term.CountOf(len(plan.Keys), "key"), done.Revision)
	}
	return err
}

// suggestRest returns the command that finishes an interrupted rollback.
func (r *treeRollback) suggestRest(plan *client.RollbackPlan) string {
	command := "rollback" + term.Mark(r.write.Now, " --now")
	if r.only != nil {
		return r.app.Flags.Suggest(command+" --only "+trees.JoinRevisions(r.only), r.prefix)
	}
	if plan.To == 0 {
		return r.app.Flags.Suggest(command, r.prefix)
	}
	return r.app.Flags.Suggest(command, r.prefix, wire.FormatNumber(plan.To))
}

// chooseMark tells a hotfix from a script that takes back its own changes, under the lock that it has made them with.
// Such a script may try them again.
func (r *treeRollback) chooseMark(ctx context.Context, to uint64) string {
	token := r.app.Flags.Token
	if token == 0 || r.only != nil {
		return history.RollbackMark
	}
	since, err := trees.ReadChanges(ctx, r.caller.Client, r.prefix, 0, client.AfterRevision(to))
	if err != nil || slices.ContainsFunc(since.Changes, func(c wire.TreeChange) bool { return c.Token != token }) {
		return history.RollbackMark
	}
	return history.ScriptUndoMark
}
