package rollout

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const checkTimeout = time.Minute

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

// pipeline performs the steps of a rollout. Package steering chooses them, and the narrator puts them into words.
type pipeline struct {
	*setup
	backup   *backup
	recorder *recorder
	narrator *narrator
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
	p := &pipeline{setup: ready.setup, backup: ready.backup, narrator: ready.narrator, recorder: &recorder{client: c, prefix: ready.prefix, token: token}}
	record := ready.record
	if err := r.awaitRecovery(ctx, a, c, plan, f, min(r.timeout, lockedRecoveryWait)); err != nil { // after a take-over
		return err
	}
	alive, err := c.Lock(ctx, rollouts.PipelineLock(p.prefix, token), client.LockOptions{Holder: record.Holder})
	if err != nil {
		return fmt.Errorf("%s takes a lock under %s%s: %w", p.nameOf("rollout"), wire.RolloutPrefix, p.prefix, err)
	}
	defer func() { _ = alive.Release(context.WithoutCancel(ctx)) }() // if this fails, the lease ends by itself
	// The health of the service decides how a rollout ends, not the reader of its log.
	a.Host.OutliveReaders()
	var written uint64
	if len(p.changes) == 0 {
		written, err = p.recorder.writeRecord(ctx, &record)
	} else if written, err = plan.Commit(ctx, a, c.Client, token, f, recordOp(p.prefix, &record, client.Condition{})); err == nil {
		fmt.Fprintf(a.Stderr, "%s applied%s\n", term.CountOf(len(p.changes), "change"), cli.AtRevision(f.Revisions, written))
	}
	if err != nil {
		p.narrator.warnOfFirstWrite(err)
		return err
	}
	record.Stored(written)
	p.recorder.recorded = true
	defer p.shareLock(ctx, &record)()
	state, step := steering.Start(p.settings(), record, time.Now())
	p.narrator.begin(alive.Context(), state, ready.status)
	p.narrator.warnOfObstacles(alive.Context())
	return p.end(ctx, p.steer(alive.Context(), turn{state: state, step: step}))
}

func (s *setup) settings() steering.Settings {
	resumes := len(s.changes) == 0
	return steering.Settings{
		Bake: s.bake, Timeout: s.timeout, MinConsumers: int64(s.consumers), HasCheck: s.check != "",
		Resumes:    resumes,
		Unattended: s.unattended || resumes, InheritsUndo: s.inherits, // resuming has one rule, whoever watches the run
	}
}

// turn is a step, together with what has led to it.
type turn struct {
	state  steering.State
	step   steering.Step
	status *wire.RolloutStatus // nil after an error
	err    error               // of the previous step, or of reading the status
}

// steer performs steps, and returns the first one that ends the rollout or its undo.
func (p *pipeline) steer(ctx context.Context, t turn) turn {
	defer p.narrator.showProgress()()
	for {
		p.narrator.tell(ctx, t)
		err := p.perform(ctx, t)
		if err == nil {
			err = pause(ctx, t.step.Pause)
		}
		facts := steering.Facts{Interrupted: err != nil}
		if err == nil {
			facts.Status, err = p.readStatus(ctx, &t.state)
		}
		if ctx.Err() != nil {
			facts.Status, facts.Interrupted, err = nil, true, whyEnded(ctx)
		}
		facts.Now = time.Now()
		state, step := steering.Next(t.state, facts)
		if facts.Status != nil {
			keepWorst(facts.Status)
		}
		if t = (turn{state, step, facts.Status, err}); step.IsEnd() {
			p.narrator.tell(ctx, t)
			return t
		}
	}
}

// perform returns an error if the step interrupts the run.
func (p *pipeline) perform(ctx context.Context, t turn) error {
	switch t.step.Action {
	case steering.Admit:
		_, err := p.recorder.writeRecord(ctx, &t.state.Record)
		if !isOutage(err) { // otherwise the next status shows whether the write has to be made again
			return err
		}
	case steering.Bake:
		_, _ = p.recorder.writeRecord(ctx, &t.state.Record) // the phase is only shown
		p.narrator.announceBake(ctx, t.status)
	case steering.Check:
		return p.runCheck(ctx)
	}
	return nil
}

// end performs the step that ends the rollout, and returns how the command exits.
func (p *pipeline) end(ctx context.Context, t turn) error {
	isCanceled := t.step.Failure == steering.Interrupted && ctx.Err() != nil && !errors.Is(t.err, errLockLost)
	if isCanceled {
		p.narrator.warnOfSlowUndo()
	}
	var exit error = cli.ExitStatus(wire.ExitRollout)
	switch action := t.step.Action; {
	case action == steering.Finish:
		exit = p.finish(ctx, t)
	case action == steering.Yield:
		p.recorder.ended = t.status.Rollout
	case p.recorder.noticeEnd(ctx): // that is the real reason for the failure
	case action == steering.Undo, action == steering.Abort:
		exit = p.undo(ctx, t)
	default:
		p.leaveStuck(ctx, t)
	}
	if ended := p.recorder.ended; ended != nil {
		return p.narrator.explainYield(ended)
	}
	return exit
}

// leaveStuck ends a run that undoes nothing.
func (p *pipeline) leaveStuck(ctx context.Context, t turn) {
	if t.step.Failure.IsUntested() {
		if err := p.recorder.markUntested(ctx, t.status); err != nil {
			defer p.narrator.warnOfLeader(ctx, err) // after the explanation
		}
	}
	if t.step.Action == steering.Hold {
		p.narrator.explainHold(ctx, t)
	} else {
		p.narrator.explainLeave(ctx, t)
	}
}

// finish records that the rollout has succeeded.
func (p *pipeline) finish(ctx context.Context, t turn) error {
	details := p.narrator.readDetails(ctx)
	_, err := p.recorder.writeRecord(ctx, &t.state.Record)
	switch {
	case err == nil:
		p.narrator.announceSuccess(t.status, details)
	case !errors.Is(err, errEnded):
		cli.Notef(p.app, "fencekv: the consumers work with the change, but the rollout could not be marked as done\n")
	}
	return err
}

// undo writes the old values back, and waits until the consumers have them.
func (p *pipeline) undo(ctx context.Context, t turn) error {
	p.narrator.announceFailure(t)
	p.narrator.noteConsumers(ctx)
	if err := p.takeBack(ctx, t); err != nil {
		p.narrator.explainFailedUndo(err)
		p.narrator.warnOfLeader(ctx, err)
		return err
	}
	fmt.Fprintln(p.app.Stderr, "the old values are back in the store")
	if ctx.Err() == nil {
		p.narrator.announceOldValues(ctx, p.steer(ctx, turn{state: t.state}))
		p.narrator.nameEnded(ctx)
	}
	return cli.ExitStatus(wire.ExitRollout)
}

// takeBack writes the old values from memory, which needs no history. A node does it instead if this run has only
// resumed the rollout, or if a hotfix has touched one of its keys. The node knows which keys nobody has written since.
func (p *pipeline) takeBack(ctx context.Context, t turn) error {
	record := t.state.Record
	if t.step.Action == steering.Undo {
		record.Undo(fmt.Sprintf("%.*s", steering.MaxFailure, p.narrator.describeFailure(t).Error()))
		if err := p.recorder.writeBack(ctx, &record, p.backup); !isAboutOneKey(err) {
			return err
		}
	}
	err := p.abort(context.WithoutCancel(ctx), record.Token, record.Token, t.step.Failure.Reason(), client.NewRequestID()+history.UndoMark)
	if err != nil && !isOutage(err) && p.recorder.noticeEnd(ctx) {
		return errEnded
	}
	if err == nil && t.step.Action == steering.Undo {
		cli.Notef(p.app, "note: the keys that somebody has written during the rollout keep their values\n")
	}
	return err
}

// shareLock lets others write single keys under the prefix, until stop is called. Below level 8 it has no effect.
func (p *pipeline) shareLock(ctx context.Context, record *records.Record) (stop func()) {
	if p.hasToken || !record.AllowsWrites { // the caller relies on its own lock
		return func() {}
	}
	sharing, err := p.client.Lock(ctx, fsm.SharingLock(p.prefix, record.Token), client.LockOptions{Holder: record.Holder})
	if err != nil {
		cli.Notef(p.app, "warning: other writes under %s must wait for this rollout: %v\n", term.Printable(p.prefix), err)
		return func() {}
	}
	return func() { _ = sharing.Release(context.WithoutCancel(ctx)) } // if this fails, the lease ends by itself
}

// keepWorst leaves only the consumers that messages name.
func keepWorst(s *wire.RolloutStatus) {
	s.Consumers = s.Consumers[:min(len(s.Consumers), namedConsumers)]
}

func withStages(q url.Values) { q.Set("stages", "true") }

// readStatus masks the reasons of consumers again, because those may not know the earlier values.
func (p *pipeline) readStatus(ctx context.Context, state *steering.State) (*wire.RolloutStatus, error) {
	limit := namedConsumers
	if state.NeedsAllConsumers() {
		limit = wire.MaxPage
	}
	s, err := trees.ReadRollout(ctx, p.client, p.prefix, limit, withStages)
	if err != nil {
		return nil, err
	}
	for i, c := range s.Consumers {
		if c.Reason != "" {
			s.Consumers[i].Reason = p.backup.mask(ctx).Hide(c.Reason)
		}
	}
	if f := s.Flapping; f != nil {
		f.CheckFailure = p.backup.mask(ctx).Hide(f.CheckFailure)
	}
	return &s, nil
}

// runCheck runs --check. If that fails, it prints the end of its output, which stays out of the store.
func (p *pipeline) runCheck(ctx context.Context) error {
	limited, cancel := context.WithTimeoutCause(ctx, checkTimeout, fmt.Errorf("it was stopped after %s", checkTimeout))
	defer cancel()
	output, err := follow.Check(p.check).Run(limited, proc.Local, cli.WithoutCredential(p.app.Environ))
	switch {
	case ctx.Err() != nil:
		return whyEnded(ctx)
	case err == nil:
		return nil
	}
	for line := range strings.Lines(output.End(p.backup.mask(ctx))) {
		fmt.Fprintln(p.app.Stderr, "--check:", term.Printable(strings.TrimSpace(line)))
	}
	return fmt.Errorf("--check: %w", err)
}

// pause waits for d. It returns an error if ctx ends first.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return whyEnded(ctx)
	}
}

// whyEnded says why the context of a pipeline has ended.
func whyEnded(ctx context.Context) error {
	if _, lost := errors.AsType[*client.LeaseLostError](context.Cause(ctx)); lost {
		return errLockLost
	}
	return context.Cause(ctx)
}
