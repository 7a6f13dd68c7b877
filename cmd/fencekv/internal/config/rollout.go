package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/compat"
	"github.com/fencekv/fencekv/internal/state/history"
	"github.com/fencekv/fencekv/internal/state/rollouts"
	"github.com/fencekv/fencekv/internal/text/document"
)

const rolloutHelp = `With --rollout, apply keeps the lock until all consumers work with the change,
see fencekv rollout status. If one refuses it, or after Ctrl-C, apply writes the
old values back with the same token and exits with 9. It also exits with 9 after
fencekv rollout abort. In two cases it exits with 9 and undoes nothing: if this
run has changed no keys, and if earlier failures keep consumers from testing the
change. With FENCEKV_COMPAT=0.5, it undoes such an untested change.

With --stages each,25%, one consumer of each service gets the change, then a
quarter of all, and then the rest. A size can also be a number. Each stage has
its own --check and --bake. The other consumers keep the previous values, but
plain reads see the change at once.

With --repeat-trial, you can deploy or scale in meanwhile. If a consumer ends
without reporting a failure, a successor takes its place, and the bake begins
again. A second such end in the same place fails the rollout.`

// rolloutFlags are the flags of apply --rollout.
type rolloutFlags struct {
	on        bool
	bake      time.Duration
	check     string
	stages    []string // their sizes
	repeats   bool     // --repeat-trial
	timeout   time.Duration
	consumers int  // at least
	insists   bool // --min-consumers was given
}

func (r *rolloutFlags) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&r.on, "rollout", false, "wait until all consumers work with the change, and undo it if one does not")
	flags.StringSliceVar(&r.stages, "stages", nil, "with --rollout, admit consumers in stages of these `sizes`, such as each,25% or 1,10, and then all")
	flags.BoolVar(&r.repeats, "repeat-trial", false, "with --rollout, let a successor try the change if a consumer ends without reporting a failure")
	flags.DurationVar(&r.bake, "bake", 0, "with --rollout, keep watching for this time after all are healthy")
	flags.StringVar(&r.check, "check", "", "with --rollout, a `command` that must succeed once all are healthy, and every 5s of --bake")
	cli.Protects(flags, "check", "no command checks the rollout")
	flags.DurationVar(&r.timeout, "rollout-timeout", 10*time.Minute, "undo the change if no further consumer becomes healthy for this time")
	flags.IntVar(&r.consumers, "min-consumers", 1, "with --rollout, the `number` of consumers that must report")
}

func (r *rolloutFlags) complete(cmd *cobra.Command) error {
	r.insists = cmd.Flags().Changed("min-consumers")
	switch {
	case !r.on && cmd.Flags().Changed("stages"):
		return errors.New("--stages does not work without --rollout\nAdd --rollout")
	case !r.on && cmd.Flags().Changed("repeat-trial"):
		return errors.New("--repeat-trial does not work without --rollout\nAdd --rollout")
	case !r.on:
		return cli.RefuseFlags(cmd, "an apply without --rollout", "bake", "check", "rollout-timeout", "min-consumers")
	case r.bake < 0 || r.consumers < 0 || r.timeout <= 0:
		return errors.New("--bake and --min-consumers must not be negative, and --rollout-timeout must be above 0")
	case r.check != "":
		return cmp.Or(r.checkStages(cmd), proc.Supported())
	}
	return r.checkStages(cmd)
}

// verify is run for a plan without changes, before any lock is taken. A job that is run again must not
// succeed just because its first run has written the values.
func (r *rolloutFlags) verify(ctx context.Context, a *cli.App, c *cli.Caller, p *plans.Plan, f *plans.Flags) error {
	if !r.on || f.Dry {
		return nil
	}
	prefix := p.Have.Prefix
	s, err := trees.ReadRollout(ctx, c, prefix, namedConsumers)
	switch {
	case err != nil:
		return err
	case s.State == wire.RolloutRefused:
		return cli.ExitWith(a, wire.ExitRollout, fmt.Errorf("%w\n%s", refusalOf(&s), trees.AdviseRefusal(ctx, c, &s)))
	case s.State == wire.RolloutStuck || s.State == wire.RolloutRolling || trees.IsUnderWay(s.Rollout):
		return a.WithToken(ctx, c, prefix, f.Wait, f.Reason, func(ctx context.Context, token uint64) error { return r.resume(ctx, a, c, p, token, f) })
	case !r.insists: // there is nothing to roll out, so nobody has to try it
		return nil
	}
	return r.checkConsumers(&s)
}

// resume watches the rollout of keys that matched the plan before the lock was taken. The previous holder
// may have undone them since, and consumers that work with the old values say nothing about the plan.
func (r *rolloutFlags) resume(ctx context.Context, a *cli.App, c *cli.Caller, p *plans.Plan, token uint64, f *plans.Flags) error {
	now, err := p.Refresh(ctx, f)
	if err != nil {
		return err
	}
	if len(now.Changes) == 0 {
		return r.run(ctx, a, c, now, token, f)
	}
	since, err := trees.ReadChanges(ctx, c.Client, p.Have.Prefix, 0, client.AfterRevision(p.Have.Revision))
	if err != nil {
		return err
	}
	return trees.Outdated(p.Have.Prefix, since.Changes, "Nothing was applied. Check these changes before you run the command again.")
}

// checkConsumers returns an error if too few consumers report. Otherwise a missing right would make
// every rollout succeed.
func (r *rolloutFlags) checkConsumers(s *wire.RolloutStatus) error {
	n := trees.CountConsumers(s.Counts) + int(s.Counts.Restarted)
	if n >= r.consumers {
		return nil
	}
	return fmt.Errorf("%s has %s, and --min-consumers is %d. Nothing was changed\n"+
		"To report, consumers need --watch, the rights read,rollout on %[1]s, and a cluster whose upgrade is finalized\n"+
		"Consumers that are down don't report either. %[4]s",
		s.Prefix, term.CountOf(n, "consumer"), r.consumers, rollouts.AdvicePlainApply)
}

// pipeline writes a change, watches its consumers, and undoes the change if they don't work with it.
// It makes all writes with one token, so the store refuses them once somebody else has taken over.
type pipeline struct {
	*rolloutFlags
	app    *cli.App
	client *cli.Caller
	prefix string

	changes []tree.Change
	kinds   tree.Kinds   // that the changes write
	before  *client.Tree // read under the lock, so the undo doesn't depend on the store's history
	guard   trees.Guard
	record  rollouts.Record
	secrets *masking.Mask // nil until mask is called

	recorded bool          // the store has had the record
	ended    *wire.Rollout // nil unless somebody else has aborted or accepted it

	seen map[life]wire.Consumer // during stages

	warned   bool   // of services without a canary
	canaries int    // counts the admissions of consumers for whom no other one can speak
	bakeFrom uint64 // the highest wire.Trials.BakeFrom
}

// run rolls a plan out. ctx ends when the lock of the prefix is lost, or at Ctrl-C.
func (r *rolloutFlags) run(ctx context.Context, a *cli.App, c *cli.Caller, plan *plans.Plan, token uint64, f *plans.Flags) error {
	p := &pipeline{rolloutFlags: r, app: a, client: c, prefix: plan.Have.Prefix, changes: plan.Changes, kinds: plan.Want.Kinds}
	p.record = rollouts.Record{Phase: wire.PhaseRolling, Holder: cli.DefaultHolder(a), Token: token, Changes: int64(len(p.changes)), Reason: f.Reason, Yields: true, KnowsUnrelated: true}
	if err := p.prepare(ctx, plan); err != nil {
		return err
	}
	alive, err := c.Lock(ctx, rollouts.PipelineLock(p.prefix, token), client.LockOptions{Holder: p.record.Holder})
	if err != nil {
		return fmt.Errorf("--rollout takes a lock under %s%s: %w", wire.RolloutPrefix, p.prefix, err)
	}
	defer func() { _ = alive.Release(context.WithoutCancel(ctx)) }() // if this fails, the lease ends by itself
	if len(p.changes) == 0 {
		var written uint64
		written, err = p.writeRecord(ctx)
		p.record.Revision = cmp.Or(p.record.Revision, written) // stages that it continues keep that of their change
	} else if p.record.Revision, err = plan.Commit(ctx, a, c.Client, token, f, p.recordOp()); err == nil {
		fmt.Fprintf(a.Stderr, "%s applied%s\n", term.CountOf(len(p.changes), "change"), cli.AtRevision(f.Revisions, p.record.Revision))
	}
	if err != nil {
		return err
	}
	p.recorded = true
	s, err := p.watch(alive.Context())
	if err == nil {
		err = p.finish(ctx, s)
	} else if !p.noticeEnd(ctx) {
		err = p.undo(ctx, err)
	}
	if p.ended != nil {
		return p.yield()
	}
	return err
}

// recordSize is more than the key and the value of a record need in a transaction.
const recordSize = 16 << 10

// prepare reads the old values. It returns an error if the change could not be watched or undone.
func (p *pipeline) prepare(ctx context.Context, plan *plans.Plan) error {
	s, err := trees.ReadRollout(ctx, p.client, p.prefix, 1)
	if err != nil {
		return err
	}
	if err := p.checkConsumers(&s); err != nil {
		return err
	}
	if p.before, err = p.client.Tree(ctx, p.prefix); err != nil {
		return err
	}
	maps.DeleteFunc(p.before.Keys, func(_ string, k client.TreeKey) bool { return !document.IsConfiguration(k.ContentType, k.Leased) })
	if p.guard, err = trees.NewGuard(ctx, p.client.Client, p.prefix); err != nil {
		return err
	}
	p.record.Keys = len(p.before.Keys) + plan.Count(tree.Add) - plan.Count(tree.Delete)
	if err := p.prepareTrials(ctx); err != nil {
		return err
	}
	if err := p.prepareStages(ctx, &s); err != nil {
		return err
	}
	if len(p.changes) > 0 {
		p.record.Previous = p.before.Revision
		return p.checkUndo(ctx, plan)
	}
	if s.State == wire.RolloutStuck { // this run continues it
		p.record.Previous, p.record.Reason = s.Rollout.Previous, s.Rollout.Reason
	}
	return nil
}

// checkUndo returns an error unless the change and its undo each fit into one transaction, and the
// store would still accept the old values. Its schemas may have changed since they were written.
func (p *pipeline) checkUndo(ctx context.Context, plan *plans.Plan) error {
	var puts []client.Op
	forward := recordSize + p.stagesSize()
	back := forward
	for _, c := range p.changes {
		key := p.prefix + c.Key
		old, existed := p.before.Keys[key]
		forward += len(key) + len(c.Want.ContentType) + len(c.Want.Data)
		back += len(key) + len(old.ContentType) + len(old.Value)
		if existed {
			puts = append(puts, p.restoreOp(c.Key, client.Condition{}))
		}
	}
	const advice = "Leave out --rollout, or split the change. Nothing was changed"
	if len(p.changes) >= fsm.MaxTxnOps || max(forward, back) > fsm.MaxTxnBytes {
		return fmt.Errorf("--rollout needs a change that can be made and undone in one transaction, but this one is too large\n%s", advice)
	}
	if err := p.checkSpace(ctx, plan); err != nil || len(puts) == 0 {
		return err
	}
	refusals, err := p.client.CheckTxn(ctx, p.prefix, puts)
	if err == nil && len(refusals) > 0 && !lacksSpace(&refusals[0]) { // checkSpace knows better
		err = fmt.Errorf("--rollout could not undo this change, because the store would refuse the current values (%s %s)\n%s", refusals[0].Code, refusals[0].Key, advice)
	}
	return err
}

// checkSpace returns an error unless quotas and the store have space for the change and its undo. It
// leaves other refusals to the change itself.
func (p *pipeline) checkSpace(ctx context.Context, plan *plans.Plan) error {
	failed := *p
	failed.record.Failure = strings.Repeat("x", maxFailure)
	ops := append(plan.Ops(p.changes), failed.recordOp())
	refusals, err := p.client.CheckUndo(ctx, p.prefix, ops, client.Fence(p.record.Token), client.Reason(p.record.Reason))
	if err == nil && len(refusals) > 0 && lacksSpace(&refusals[0]) {
		err = fmt.Errorf("--rollout would have no space to undo this change: %s\nNothing was changed", refusals[0].Detail)
	}
	return err
}

// lacksSpace reports whether err is the refusal by a quota or a full store.
func lacksSpace(err error) bool {
	refusal, ok := errors.AsType[*client.Problem](err)
	return ok && plans.IsAboutSpace(*refusal)
}

// restoreOp writes the old value of a key again.
func (p *pipeline) restoreOp(name string, c client.Condition) client.Op {
	old := p.before.Keys[p.prefix+name]
	return client.PutOp(p.prefix+name, old.Value, c).WithContentType(old.ContentType).WithKind(trees.KindToRestore(old.Kind, p.kinds[name]))
}

func (p *pipeline) recordOp() client.Op { return p.recordOpIf(client.Condition{}) }

func (p *pipeline) recordOpIf(c client.Condition) client.Op {
	return client.PutOp(rollouts.RecordKey(p.prefix), p.record.Encode(), c).WithContentType(wire.TypeJSON)
}

// writeRecord stores only the record. That is outside the prefix, so a check makes it depend on the token.
func (p *pipeline) writeRecord(ctx context.Context) (uint64, error) {
	return p.write(ctx, []client.Op{client.CheckOp(p.prefix+"@rollout", client.Absent())})
}

// write stores the record together with ops, and returns the revision. It continues after ctx has
// ended, because only the store knows whether the token is still valid.
func (p *pipeline) write(ctx context.Context, ops []client.Op, options ...client.WriteOption) (uint64, error) {
	ctx, options = context.WithoutCancel(ctx), append(options, client.Fence(p.record.Token))
	for {
		unended, err := p.ifUnended(ctx)
		if err != nil {
			return 0, err
		}
		done, err := p.client.Txn(ctx, p.prefix, append(slices.Clip(ops), p.recordOpIf(unended)), options...)
		if err == nil {
			return done.Revision, nil
		}
		if _, unknown := errors.AsType[*client.UnknownError](err); !unknown && p.noticeEnd(ctx) {
			return 0, errEnded
		}
		if !isRecordMismatch(err, p.prefix) { // otherwise an earlier write of this pipeline has arrived late
			return 0, err
		}
	}
}

// finish records that the rollout has succeeded.
func (p *pipeline) finish(ctx context.Context, s *wire.RolloutStatus) error {
	untried := p.findUntried(ctx)
	p.record.Phase = wire.PhaseDone
	if _, err := p.writeRecord(ctx); errors.Is(err, errEnded) {
		return err
	} else if err != nil {
		cli.Notef(p.app, "fencekv: the consumers work with the change, but the rollout could not be marked as done\n")
		return err
	}
	if s.Counts.Gone > 0 {
		how := cmp.Or(term.Mark(p.record.RepeatTrial, "during the rollout"), "without trying the change")
		cli.Notef(p.app, "fencekv: %s stopped reporting %s%s\n", term.CountOf(int(s.Counts.Gone), "consumer"), how, namesOf(s, wire.ConsumerGone))
	}
	if s.Counts.Dropped > 0 {
		cli.Notef(p.app, "fencekv: %s had stopped reporting, and may run with old values%s\n", term.CountOf(int(s.Counts.Dropped), "consumer"), namesOf(s, wire.ConsumerDropped))
	}
	if s.Counts.Unrelated > 0 {
		cli.Notef(p.app, "warning: %s failed for other reasons, and could not test the change%s\nTo see why: %s\n",
			term.CountOf(int(s.Counts.Unrelated), "consumer"), namesOf(s, wire.ConsumerRefused, wire.ConsumerLost), trees.StatusCommand(p.prefix))
	}
	if untried != "" {
		cli.Notef(p.app, "warning: no consumer has tried %s\n", untried)
	}
	fmt.Fprintf(p.app.Stderr, "rolled out: %s\n", trees.DescribeCounts(s.Counts))
	return nil
}

// findUntried names the keys of the change that no healthy consumer has tried, if the cluster can say that.
func (p *pipeline) findUntried(ctx context.Context) string {
	s, err := trees.ReadRollout(ctx, p.client, p.prefix, 1, withStages)
	if err != nil || s.Stages == nil || s.Stages.Untried == nil { // only a warning depends on it
		return ""
	}
	more := s.Stages.Untried.More
	return term.Printable(strings.Join(s.Stages.Untried.Keys, ", ")) + term.Mark(more > 0, fmt.Sprintf(" and %d more", more))
}

// maxFailure limits the text of a failure in a record, in characters.
const maxFailure = 1000

// undo writes the old values back, waits until the consumers have them, and returns how the command exits.
func (p *pipeline) undo(ctx context.Context, failure error) error {
	p.printFailure("the rollout failed", failure)
	if _, silent := errors.AsType[silentEndError](failure); silent && !p.record.RepeatTrial {
		cli.Notef(p.app, "A deployment or a scale-in looks the same. To let a successor try the change first, add --repeat-trial\n")
	}
	if len(p.changes) == 0 {
		cli.Notef(p.app, "This run changed no keys, so it has nothing to write back.\n%s\n", p.adviseUnchanged(ctx))
		return cli.ExitStatus(wire.ExitRollout)
	}
	if errors.Is(failure, errUntested) && !compat.UntestedRollouts.On() {
		cli.Notef(p.app, "Nothing was undone, because the change may not be to blame. Its rollout is stuck.\n%s\n"+
			"When the consumers work again, run the same apply to continue.\n", p.adviseUnchanged(ctx))
		return cli.ExitStatus(wire.ExitRollout)
	}
	var ops []client.Op
	for _, c := range p.changes {
		key, unchanged := p.prefix+c.Key, client.AtRevision(p.record.Revision)
		if c.Kind == tree.Delete {
			unchanged = client.Absent()
		}
		if _, existed := p.before.Keys[key]; existed {
			ops = append(ops, p.restoreOp(c.Key, unchanged))
		} else {
			ops = append(ops, client.DeleteOp(key, unchanged))
		}
	}
	p.record.Phase, p.record.Failure = wire.PhaseRolledBack, fmt.Sprintf("%.*s", maxFailure, failure.Error())
	if p.record.Stages != nil {
		p.record.Stages.Successors = nil // checkUndo has left no space for them
	}
	p.noteConsumers(ctx)
	if err := p.writeBack(ctx, ops); err != nil {
		p.explainFailedUndo(err)
		return err
	}
	fmt.Fprintln(p.app.Stderr, "the old values are back in the store")
	if ctx.Err() == nil {
		p.awaitOldValues(ctx)
		p.nameEnded(ctx)
	}
	return cli.ExitStatus(wire.ExitRollout)
}

// adviseUnchanged returns the advice after a run that undoes nothing. It leaves a stuck rollout.
func (p *pipeline) adviseUnchanged(ctx context.Context) string {
	s, err := trees.ReadRollout(context.WithoutCancel(ctx), p.client, p.prefix, 1)
	if err != nil || s.Rollout == nil || s.Rollout.Token != p.record.Token {
		return "To see what to do: " + trees.StatusCommand(p.prefix)
	}
	for _, c := range s.Causes {
		if c.Rollout != nil && c.Rollout.Prefix == p.prefix {
			c.Rollout.Phase = wire.PhaseStuck
		}
	}
	return trees.AdviseStuckStatus(context.WithoutCancel(ctx), p.client, &s)
}

// writeBack writes the undo, unless any key of the tree has changed since the rollout began. The token
// doesn't show that, because a hotfix of another key locks only that key. If the store can't check the
// whole tree, for its size or the cluster's level, the conditions of ops have to do.
func (p *pipeline) writeBack(ctx context.Context, ops []client.Op) error {
	reason := client.Reason(history.RollbackReason(p.record.Previous, "the rollout failed"))
	_, err := p.write(ctx, ops, reason, p.guard.Since(p.record.Revision))
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		return err
	}
	if refusal, ok := errors.AsType[*client.Problem](err); ok && (refusal.Limit == fsm.LimitUnchangedKeys || refusal.Code == wire.CodeClusterConflict) {
		_, err = p.write(ctx, ops, reason)
	}
	return err
}

// printFailure prints an error that doesn't end the command. Consumers have written parts of it.
func (p *pipeline) printFailure(what string, err error) {
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = term.Printable(line)
	}
	cli.Notef(p.app, "fencekv: %s: %s\n", what, strings.Join(lines, "\n"))
}

func (p *pipeline) explainFailedUndo(err error) {
	_, unknown := errors.AsType[*client.UnknownError](err)
	advise := trees.AdviseStuck
	if p.record.Stages != nil {
		advise = trees.AdviseFailedStages
	}
	switch code := client.CodeOf(err); {
	case errors.Is(err, errEnded):
	case !unknown && (code == wire.CodeStaleOwner || code == wire.CodeRevisionMismatch):
		cli.Notef(p.app, "nothing was undone, because somebody else has taken over %s\n", term.Printable(p.prefix))
		if p.record.Stages != nil {
			cli.Notef(p.app, "Consumers that were not admitted keep the previous values. See %s\n", trees.StatusCommand(p.prefix))
		}
	case unknown:
		cli.Notef(p.app, "the old values may or may not be back. If not, the rollout is stuck.\n%s\n", advise(p.prefix, p.record.Revision))
	case lacksSpace(err):
		cli.Notef(p.app, "nothing was undone, so the rollout is stuck. Make space first, as the error below says.\n%s\n", advise(p.prefix, p.record.Revision))
	default:
		cli.Notef(p.app, "nothing was undone, so the rollout is stuck.\n%s\n", advise(p.prefix, p.record.Revision))
	}
}
