package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// Verify is run for a plan without changes, before any lock is taken. A job that is run again must not
// succeed just because its first run has written the values. With asks, the user must agree before it continues a
// rollout, because that gives the stored values to further instances.
func (r *Flags) Verify(ctx context.Context, a *cli.App, c *cli.Caller, p *plans.Plan, f *plans.Flags, asks bool) error {
	if !r.On {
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
		if asks {
			if err := cli.Confirm(ctx, a, "", "Continue to roll out the last change of "+term.Printable(prefix)+"?"); err != nil {
				return err
			}
		}
		return a.WithToken(ctx, c, prefix, f.Wait, f.Reason, func(ctx context.Context, token uint64) error { return r.resume(ctx, a, c, p, token, f) })
	case !r.insists: // there is nothing to roll out, so nobody has to try it
		return nil
	}
	return r.checkConsumers(&s)
}

// resume watches the rollout of keys that matched the plan before the lock was taken. The previous holder
// may have undone them since, and consumers that work with the old values say nothing about the plan.
func (r *Flags) resume(ctx context.Context, a *cli.App, c *cli.Caller, p *plans.Plan, token uint64, f *plans.Flags) error {
	now, err := p.Refresh(ctx, f)
	if err != nil {
		return err
	}
	if len(now.Changes) == 0 {
		if r.HasTarget() && f.HasNotes(a) {
			cli.Notef(a, "The last change has not finished rolling out, so this run continues to watch it\n")
		}
		return r.Run(ctx, a, c, now, token, f)
	}
	since, err := trees.ReadChanges(ctx, c.Client, p.Have.Prefix, 0, client.AfterRevision(p.Have.Revision))
	if err != nil {
		return err
	}
	return trees.Outdated(p.Have.Prefix, since.Changes, "Nothing was applied. Check these changes before you run the command again.")
}

// pipeline writes a change, watches its consumers, and undoes the change if they don't work with it.
// It makes all writes with one token, so the store refuses them once somebody else has taken over.
type pipeline struct {
	*Flags
	app    *cli.App
	client *cli.Caller
	prefix string
	dry    bool // it only prepares, and has no lock

	changes []tree.Change
	kinds   tree.Kinds   // that the changes write
	before  *client.Tree // read under the lock, so the undo doesn't depend on the store's history
	guard   trees.Guard
	record  rollouts.Record
	secrets *masking.Mask // nil until mask is called

	recorded bool          // the store has had the record
	ended    *wire.Rollout // nil unless somebody else has aborted or accepted it

	seen map[life]wire.Consumer // during stages, or if trials are repeated

	unseen       unseenWarnings
	toldOfChecks bool // the user knows which services have health checks

	warned   bool   // of services without a canary
	canaries int    // counts the admissions of consumers for whom no other one can speak
	bakeFrom uint64 // the highest wire.Trials.BakeFrom

	stage   *stageClock         // of the open stage; nil except in a rollouts.SurvivorTrial
	passed  *wire.RolloutStatus // with which the last stage of this run has passed; may be nil
	unbaked bool                // consumers were admitted since the last bake began
	unsaved bool                // the store may lack some of record.Passed
	latest  *wire.RolloutStatus // the last one that prepare or await has read
}

func (r *Flags) newPipeline(a *cli.App, c *cli.Caller, plan *plans.Plan) *pipeline {
	return &pipeline{Flags: r, app: a, client: c, prefix: plan.Have.Prefix, changes: plan.Changes, kinds: plan.Want.Kinds}
}

// Run rolls a plan out. ctx ends when the lock of the prefix is lost, or at Ctrl-C.
func (r *Flags) Run(ctx context.Context, a *cli.App, c *cli.Caller, plan *plans.Plan, token uint64, f *plans.Flags) error {
	p := r.newPipeline(a, c, plan)
	p.record = rollouts.Record{Phase: wire.PhaseRolling, Holder: cli.DefaultHolder(a), Token: token, Changes: int64(len(p.changes)), Reason: f.Reason, Yields: true, KnowsUnrelated: true}
	if err := p.prepare(ctx, plan); err != nil {
		return err
	}
	alive, err := c.Lock(ctx, rollouts.PipelineLock(p.prefix, token), client.LockOptions{Holder: p.record.Holder})
	if err != nil {
		return fmt.Errorf("%s takes a lock under %s%s: %w", p.nameOf("rollout"), wire.RolloutPrefix, p.prefix, err)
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
	p.warnOfUnseen(p.latest)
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
	details := p.readDetails(ctx)
	p.record.Phase, p.record.Passed = wire.PhaseDone, nil
	if _, err := p.writeRecord(ctx); errors.Is(err, errEnded) {
		return err
	} else if err != nil {
		cli.Notef(p.app, "fencekv: the consumers work with the change, but the rollout could not be marked as done\n")
		return err
	}
	if p.bake == 0 {
		cli.Notef(p.app, "warning: apply did not keep watching, so a later crash undoes nothing%s\n",
			cmp.Or(p.adviseLine("To keep watching", "bake: 1m"), ". Next time, add --bake 1m"))
	}
	if s.Counts.Gone > 0 {
		how := cmp.Or(term.Mark(p.record.Policy().HasSuccessors(), "during the rollout"), "without trying the change")
		cli.Notef(p.app, "fencekv: %s stopped reporting %s%s\n", term.CountOf(int(s.Counts.Gone), "consumer"), how, namesOf(s, wire.ConsumerGone))
	}
	if s.Counts.Dropped > 0 {
		cli.Notef(p.app, "fencekv: %s had stopped reporting, and may run with old values%s\n", term.CountOf(int(s.Counts.Dropped), "consumer"), namesOf(s, wire.ConsumerDropped))
	}
	if s.Counts.Unrelated > 0 {
		cli.Notef(p.app, "warning: %s failed for other reasons, and could not test the change%s\nTo see why: %s\n",
			term.CountOf(int(s.Counts.Unrelated), "consumer"), namesOf(s, wire.ConsumerRefused, wire.ConsumerLost), trees.StatusCommand(p.prefix))
	}
	p.warnOfUnseen(s)
	p.noteStops(details.Audience)
	if u := details.Untried; u != nil {
		cli.Notef(p.app, "warning: no consumer has tried %s\n", listNames(u.Keys, int64(len(u.Keys))+u.More))
	}
	fmt.Fprintf(p.app.Stderr, "rolled out: %s\n", trees.DescribeCounts(s.Counts))
	return nil
}
