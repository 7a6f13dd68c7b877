package rollout

import (
	"context"
	"errors"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// setup is what all parts of a run share.
type setup struct {
	*Flags
	app     *cli.App
	client  *cli.Caller
	prefix  string
	changes []tree.Change // empty if the run only watches
	isSaved bool          // the plan comes from a file

	inherits bool // see inheritsRollout
}

// pipeline watches a rollout that the leader steers. It runs the check and the undo, and the narrator says what happens.
type pipeline struct {
	*setup
	backup   *backup
	narrator *narrator

	record   records.Record // as it was last read
	recorded uint64         // the revision of that
}

// Run rolls a plan out. ctx ends when the lock of the prefix is lost, or at Ctrl-C.
func (r *Flags) Run(ctx context.Context, a *cli.App, c *cli.Caller, plan *plans.Plan, token uint64, f *plans.Flags) error {
	ready := r.newPreparation(a, c, plan)
	ready.record = records.Begin(cli.DefaultHolder(a), token, len(plan.Changes), f.Reason)
	err := ready.prepare(ctx, plan)
	if h := r.givesWayTo(err); h != nil {
		cli.Notef(f.Notes(a), "note: there is no rollout, because %s\n", h.why)
		return plan.Write(ctx, a, c, token, f)
	}
	if err != nil {
		return err
	}
	if ready.way == abortFirst {
		if plan, err = ready.takeOver(ctx, plan, f); err != nil {
			return err
		}
		if len(plan.Changes) == 0 {
			return ready.awaitRevert(ctx, plan)
		}
	}
	ready.warnOfDropped(f.Notes(a))
	p := &pipeline{setup: ready.setup, backup: ready.backup, narrator: ready.narrator, record: ready.record}
	if err := r.awaitRecovery(ctx, a, c, plan, f, min(r.timeout, lockedRecoveryWait)); err != nil { // after a take-over
		return err
	}
	alive, err := c.Lock(ctx, rollouts.PipelineLock(p.prefix, token), client.LockOptions{Holder: p.record.Holder})
	if err != nil {
		return fmt.Errorf("%s takes a lock under %s%s: %w", p.nameOf("rollout"), wire.RolloutPrefix, p.prefix, err)
	}
	defer func() { _ = alive.Release(context.WithoutCancel(ctx)) }() // if this fails, the lease ends by itself
	// The health of the service decides how a rollout ends, not the reader of its log.
	a.Host.OutliveReaders()
	if len(p.changes) == 0 {
		p.recorded, err = p.write(ctx, &p.record, client.Condition{}, []client.Op{client.CheckOp(p.prefix+"@rollout", client.Absent())})
	} else if p.recorded, err = plan.Commit(ctx, a, c.Client, token, f, recordOp(p.prefix, &p.record, client.Condition{})); err == nil {
		fmt.Fprintf(a.Stderr, "%s applied%s\n", term.CountOf(len(p.changes), "change"), cli.AtRevision(f.Revisions, p.recorded))
	}
	if err != nil {
		p.narrator.warnOfFirstWrite(err)
		return err
	}
	p.record.Stored(p.recorded)
	defer p.shareLock(ctx)()
	p.narrator.begin(alive.Context(), &p.record, ready.status)
	return p.end(ctx, p.watch(alive.Context()))
}

// resumes reports whether the run continues a rollout that the leader would have left stuck.
func (s *setup) resumes() bool { return len(s.changes) == 0 && !s.inherits }

func (s *setup) settings() records.Settings {
	return records.Settings{
		BakeMs: s.bake.Milliseconds(), TimeoutMs: max(1, s.timeout.Milliseconds()), MinConsumers: int64(s.consumers),
		HasCheck: s.check != "", Resumes: s.resumes(), BakesCures: !s.unattended && len(s.changes) > 0,
	}
}

// end does what is left to the job, and returns how the command exits.
func (p *pipeline) end(ctx context.Context, o outcome) error {
	if o.failure == steering.NoFailure {
		return p.narrator.explainEnd(o.status)
	}
	isCanceled := o.failure == steering.Interrupted && ctx.Err() != nil && !errors.Is(o.err, errLockLost)
	if isCanceled {
		p.narrator.warnOfSlowUndo()
	}
	if s, _, _ := p.readEnd(ctx); s != nil { // that is the real reason for the failure
		return p.narrator.explainEnd(s)
	}
	p.narrator.announceFailure(o)
	if !o.undoes {
		p.narrator.explainStuck(ctx, o)
		return cli.ExitStatus(wire.ExitRollout)
	}
	p.narrator.noteConsumers(ctx)
	if err := p.takeBack(ctx, o); err != nil {
		if s, _, _ := p.readEnd(ctx); s != nil && !isOutage(err) {
			return p.narrator.explainEnd(s)
		}
		p.narrator.explainFailedUndo(err)
		p.narrator.warnOfLeader(ctx, err)
		return err
	}
	fmt.Fprintln(p.app.Stderr, "the old values are back in the store")
	if ctx.Err() == nil {
		p.awaitOldValues(ctx, func(*wire.RolloutStatus) bool { return false })
		p.narrator.nameEnded(ctx)
	}
	return cli.ExitStatus(wire.ExitRollout)
}

// awaitOldValues follows an undo, and says whether the consumers have gone back. If so, it returns the last status.
// isExcused says whether the failures in a status are harmless.
func (p *pipeline) awaitOldValues(ctx context.Context, isExcused func(*wire.RolloutStatus) bool) *wire.RolloutStatus {
	p.narrator.task = "rolling back"
	hide := p.narrator.showProgress()
	s, err := p.poll(ctx, p.timeout, wire.MaxPage, func(s *wire.RolloutStatus) (bool, error) {
		if !steering.AwaitsUndo(s) {
			return true, nil
		}
		p.narrator.showWait(s)
		return false, nil
	})
	hide()
	isRefused := err == nil && s.State == wire.RolloutRefused && !isExcused(s)
	if s != nil {
		keepWorst(s)
	}
	if stalled, isStalled := errors.AsType[*stall](err); isStalled {
		err = p.narrator.describeTimeout(outcome{status: s, err: stalled.last})
	} else if isRefused {
		err = fmt.Errorf("%w\n%s", refusalOf(s), trees.AdviseRefusal(ctx, p.client, s))
	}
	if err != nil {
		p.narrator.printFailure("not all consumers are known to work with the old values", err)
		return nil
	}
	fmt.Fprintf(p.app.Stderr, "rolled back: %s\n", trees.DescribeCounts(s.Counts))
	return s
}

// shareLock lets others write single keys under the prefix, until stop is called. Below level 8 it has no effect.
func (p *pipeline) shareLock(ctx context.Context) (stop func()) {
	if p.hasToken || !p.record.AllowsWrites { // the caller relies on its own lock
		return func() {}
	}
	sharing, err := p.client.Lock(ctx, fsm.SharingLock(p.prefix, p.record.Token), client.LockOptions{Holder: p.record.Holder})
	if err != nil {
		cli.Notef(p.app, "warning: other writes under %s must wait for this rollout: %v\n", term.Printable(p.prefix), err)
		return func() {}
	}
	return func() { _ = sharing.Release(context.WithoutCancel(ctx)) } // if this fails, the lease ends by itself
}
