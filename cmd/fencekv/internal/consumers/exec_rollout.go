package consumers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// rollout runs the command of `fencekv exec --watch` and restarts it when its values change. New
// values are on trial until the command is healthy with them. If it does not become healthy, it
// gets the last values that worked.
type rollout struct {
	*executor
	proc.Process // the command
	signals      <-chan proc.Signal
	*consumer
	standing

	newest  *configuration // what the store has; the running one if the command can't use that
	running *configuration // what the command has
	worked  *configuration // the last one with which the command was healthy; nil if none is known
	refused string         // ID of the one that did not work; it is not tried again
	problem string         // why the command can't use the newest keys; empty if it can

	health  healthCheck // of the command while its values are on trial
	failure error       // why they don't work; nil while they may

	checkFlaw error // why --check can never succeed; nil if it may

	checked atomic.Pointer[configuration] // running, for the goroutine of --health

	drain      drain
	warmUp     healthCheck // says when a process without a trial is ready
	proof      proof
	firstStart firstStart
	turnIsUsed bool         // a trial has ended in this turn, so further changes need another one
	failedWith *client.Tree // the keys of the last trial; nil unless it has failed, and the store may still have them

	life      life
	restarted bool // the command was restarted for a change
}

// configuration is one version of the keys, with the environment that they make.
type configuration struct {
	tree *client.Tree
	env  []string
	id   string // see valuesID

	confirmed *client.Tree // the newest keys with the same environment that were reported as healthy; may be nil
	unsaved   bool         // the command has worked with it, but the cache is yet to be written
}

// same reports whether a command would see no difference.
func (c *configuration) same(other *configuration) bool {
	return c != nil && other != nil && slices.Equal(c.env, other.env)
}

// rollOut runs the command until it ends. The exit code is valid even with an error.
func (x *executor) rollOut(ctx context.Context, c *cli.Caller) (int, error) {
	r := &rollout{executor: x, checkFlaw: x.findCheckFlaw(), drain: drain{endpoint: &x.ready, delay: x.cfg.drainTime}}
	x.cfg.PrepareHealthCheck(x.app, x.secrets, func() []string { return r.checked.Load().env })
	r.reporter = x.cfg.NewReporter(x.app, c, filepath.Base(x.path))
	defer r.reporter.Close()
	proc.ReapOrphans()
	if err := r.readFirst(ctx, c); err != nil {
		return proc.ExitFailed, err
	}
	if err := r.refuseFlawedCheck(); err != nil {
		return proc.ExitFailed, err
	}
	if r.seen == nil {
		r.seen = r.newest.tree
	}
	r.tried = r.newest.tree
	signals, stopCatching := x.app.Host.CatchSignals()
	defer stopCatching()
	r.signals = signals
	if ctx.Err() != nil {
		return proc.ExitFailed, errInterrupted
	}
	// Keep watching after a signal, because the command may continue.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r.consumer = newConsumer(ctx, x.app, c, &x.cfg.ConsumerFlags, r.newest.tree, filepath.Base(x.path), x.cfg.MaxParallel)
	defer r.turns.close()
	defer func() { r.health.stop() }()
	defer r.warmUp.stop()
	defer r.proof.stop()
	defer r.firstStart.check.stop()
	defer cancel()
	code, err := r.supervise(ctx, c)
	r.reportEnd(code, err)
	return code, r.secrets.ForLog(err)
}

// readFirst decides with which values to start. They come from the store, or from the cache if
// those of the store can't be read or used.
func (r *rollout) readFirst(ctx context.Context, c *cli.Caller) error {
	// Values are saved when they have worked.
	err := r.cfg.FirstFromStore(ctx, r.app, c, func(t *client.Tree) (err error) {
		r.seen, r.problem = t, ""
		if r.newest, err = r.configure(t); err != nil {
			r.problem = err.Error()
			r.reporter.Refused(t, err)
		}
		return err
	})
	if r.cfg.Cache == "" || ctx.Err() != nil {
		return err
	}
	saved, at, failed := r.cfg.LoadCache(r.app)
	if failed == nil {
		r.worked, failed = r.configure(saved)
	}
	switch {
	case err == nil:
		if r.newest.same(r.worked) { // no trial will save them, but the endpoints may have changed
			r.worked.unsaved = true
		}
		return nil
	case failed != nil:
		return fmt.Errorf("%w; and there are no saved values: %w", err, failed)
	}
	r.newest = r.worked
	cli.Notef(r.app, "fencekv: using the values of revision %d, saved at %s, because the current ones can't be used: %v\n", saved.Revision, at, err)
	return nil
}

func (r *rollout) configure(t *client.Tree) (*configuration, error) {
	r.secrets.Add(t)
	env, keys, err := r.environment(t)
	if err != nil {
		return nil, err
	}
	return &configuration{tree: t, env: env, id: valuesID(t, keys)}, nil
}

// supervise starts the command and rolls out changes until it ends.
func (r *rollout) supervise(ctx context.Context, c *cli.Caller) (int, error) {
	first := r.newest
	err := r.run(ctx)
	if changed := r.findOpenChange(ctx, c, first, err); changed != nil {
		cli.Notef(r.app, "fencekv: the command has failed without a change that was held back, so it tries that change\n")
		if err != nil { // it is gone already
			r.Process = nil
		}
		r.newest, r.seen = changed, changed.tree
		err = r.run(ctx)
	}
	if err != nil {
		return proc.CannotRun(err), err
	}
	r.finish()
	return r.ExitCode(), nil
}

// run starts the command with the newest values, and returns when it has exited or can't work.
func (r *rollout) run(ctx context.Context) error {
	r.beginFirstStart()
	if failure := r.try(r.newest); failure != nil {
		if err := r.revert(ctx, failure); err != nil {
			return err
		}
	}
	return r.keepUpToDate(ctx, r)
}

// findOpenChange gets the result of run. If the command has failed before it ever worked, it returns the first values
// together with a change that stages were holding back. Otherwise it returns nil.
func (r *rollout) findOpenChange(ctx context.Context, c *cli.Caller, first *configuration, failure error) *configuration {
	hasWorked := r.worked != nil && r.worked.confirmed != nil
	if hasWorked || r.life.state != serving || len(first.tree.Held) == 0 {
		return nil
	}
	if failure == nil && r.ExitCode() != 0 {
		failure = fmt.Errorf("the command ended with exit code %d", r.ExitCode())
	}
	if failure == nil {
		return nil
	}
	r.reporter.Refused(first.tree, failure)
	t := r.cfg.ReadAfterRefusal(ctx, c, first.tree)
	if t == nil {
		return nil
	}
	changed, err := r.configure(t)
	if err != nil || changed.same(first) {
		return nil
	}
	return changed
}

func (r *rollout) facts() execFacts {
	f := execFacts{
		life: r.life.state, exited: r.Over(), restarted: r.restarted,
		onTrial: r.onTrial(), hasStarted: r.proof.isRunning(), trialFailed: r.failure != nil, canRevert: r.worked != nil,
		settling: r.settle.Pending(), hasNewest: r.newest.same(r.running), newestRefused: r.newest.id == r.refused,
	}
	if f.exited {
		f.exitCode = r.ExitCode()
	}
	return f
}

func (r *rollout) prepare(ctx context.Context) step {
	if r.turnIsUsed {
		r.offerTurn()
	}
	switch r.facts().situation() {
	case finished:
		return step{over: true}
	case exitedOnTrial:
		return step{failure: fmt.Errorf("it ended with exit code %d", r.ExitCode())}
	case failedTrial:
		return step{failure: r.failure}
	case onHold:
	case upToDate:
		r.refused, r.failedWith = "", nil
		r.cancelDrain("the command keeps its values")
		r.offerTurn()
	case keepingOld:
		r.cancelDrain("the command keeps its values")
		r.offerTurn()
	case outdated:
		return r.prepareChange(ctx)
	}
	return step{}
}

func (r *rollout) prepareChange(ctx context.Context) step {
	switch {
	case r.cfg.signal != 0:
		return step{change: true}
	case r.turnIsUsed, r.mayFinishStart():
		return step{}
	case r.missing():
		r.cancelDrain("the program is missing")
		r.offerTurn()
		r.settle.Again()
		return step{}
	case r.needsNoTurn():
		r.turns.giveBack()
		return step{change: true}
	case r.turns.mine() && !r.advanceDrain(ctx):
		return step{}
	}
	return step{change: true, inTurn: true}
}

func (r *rollout) apply(context.Context) error {
	if r.cfg.signal != 0 {
		r.notify(r.newest)
		return nil
	}
	r.restarted = true
	return r.try(r.newest)
}

func (r *rollout) idle() []event {
	if !r.turns.mine() { // another instance may be leaving by now
		r.cancelDrain("the instance has lost its turn")
	}
	r.report()
	return []event{
		on(r.WhenEnded(), func(struct{}) {}),
		on(r.signals, r.forward),
		on(r.life.outlived, func(time.Time) { r.life.resume() }),
		on(r.signaled, func(time.Time) { r.signaled = nil }),
		on(r.health.result, r.endTrial),
		on(r.warmUp.result, r.endWarmUp),
		on(r.firstStart.check.result, r.endFirstStart),
		on(r.proof.check.result, r.endProof),
		on(r.proof.becomesLate, r.becomeLate),
		on(r.proof.timeout, r.timeOutProof),
		on(r.drain.noticed, r.drain.notice),
		on(r.drain.reportsDue, func(time.Time) { r.drain.reportsDue = nil }),
		on(r.whenDrainLosesTurn(), func(struct{}) {}),
	}
}

func (r *rollout) beginTurn(t *turn) {
	r.drain.beginTurn()
	if t.tree != nil {
		r.learn(t.tree, false)
	}
}

// endTrial takes the result of the health check.
func (r *rollout) endTrial(failure error) {
	r.health.stop()
	if r.failure = failure; failure == nil && !r.Over() {
		r.endStart()
	}
}

// passTrial notes that the values of the command work, if they were on trial.
func (r *rollout) passTrial() {
	if r.onTrial() && !r.Over() {
		r.worked = r.running
		r.save(r.worked.tree)
		r.turnIsUsed = true // even if there are newer values, so that everybody gets a turn
	}
}

// save writes the cache. t must give the command the values with which it has worked last.
func (r *rollout) save(t *client.Tree) {
	r.cfg.Keep(r.app, t)
	r.worked.unsaved = t.Canary
}

// onTrial reports whether it is not known yet if the command works with its values.
func (r *rollout) onTrial() bool { return !r.running.same(r.worked) }

// learn makes t the newest values. If the command can't use them, it keeps those it has.
func (r *rollout) learn(t *client.Tree, replaced bool) {
	if replaced {
		r.refused = "" // it names revisions of the old store
	}
	c, err := r.configure(t)
	problem := ""
	if err != nil {
		c, problem = r.running, err.Error()
	}
	if problem != "" && problem != r.problem {
		cli.Notef(r.app, "fencekv: the command keeps the values it has: %s\n", problem)
	}
	r.seen, r.problem = t, problem
	if c.id != r.newest.id || !c.same(r.newest) { // another store may have other values at the same revisions
		r.newest = c
		r.settle.Change()
	}
}

// missing reports whether the program is missing. That happens for a moment while it is updated.
func (r *rollout) missing() bool {
	_, err := r.app.Host.LookPath(r.path)
	if err != nil {
		cli.Notef(r.app, "fencekv: the command keeps the values it has, because it could not start again: %v\n", err)
	}
	return err != nil
}

// notify tells the command with --signal that its values are now those of c. There is no trial, because
// the command reads them itself and can't be given the old ones back.
func (r *rollout) notify(c *configuration) {
	r.health.stop()
	r.reportTrial()
	r.running, r.worked, r.signaled = c, c, time.After(r.cfg.healthyAfter)
	r.checked.Store(c)
	r.save(c.tree)
	r.Signal(proc.Signal{Number: r.cfg.signal})
}

// try restarts the command with new values.
func (r *rollout) try(c *configuration) error {
	r.failedWith = nil
	r.reportTrial()
	return r.restart(c)
}

// revert restarts the command with the last values that worked. If there are none, it ends the
// command and returns the reason.
func (r *rollout) revert(_ context.Context, reason error) error {
	finding, advice := "the command does not work", "Correct the values. To try the same ones again, write one of them again."
	if r.isFaultOfCheck(reason) {
		finding, advice = "--check can't run, so the command is untested", "Correct --check, and start fencekv again."
	}
	if r.worked == nil {
		r.stop()
		return fmt.Errorf("%s with the values of revision %d: %w", finding, r.running.tree.Revision, reason)
	}
	failed := r.tried
	r.tried = cmp.Or(r.worked.confirmed, r.worked.tree)
	if _, lost := errors.AsType[*client.LeaseLostError](reason); lost {
		// The values may be good. Try them again in another turn.
		cli.Notef(r.app, "fencekv: the command gets the values of revision %d again, because its turn ended before it was healthy with those of revision %d: %v\n",
			r.worked.tree.Revision, r.running.tree.Revision, reason)
		return r.restart(r.worked)
	}
	r.refused, r.reason = r.running.id, fmt.Errorf("the command did not work: %w", reason)
	if r.isFaultOfCheck(reason) {
		r.reason = fmt.Errorf("its --check can't run: %w", reason)
	}
	r.failedWith, r.turnIsUsed = failed, true
	cli.Notef(r.app, "fencekv: %s with the values of revision %d, and gets those of revision %d again: %v\n%s\n",
		finding, r.running.tree.Revision, r.worked.tree.Revision, r.secrets.ForLog(reason), advice)
	if r.newest.id == r.refused && r.empty == nil {
		r.reporter.Refused(r.seen, r.reason) // now, because the command may take long to stop
	}
	return r.restart(r.worked)
}

// restart stops the command and starts it with the values of c, unless somebody asks it to end in
// the meantime.
func (r *rollout) restart(c *configuration) (err error) {
	if r.cfg.PassesHealth() {
		r.proof.state, r.proof.isLate = owedInTurn, false
	}
	r.stop()
	if r.life.state == ending {
		return nil
	}
	r.running = c
	r.checked.Store(c)
	r.cfg.ForgetHealthResults()
	r.life.resume()
	r.Process, err = r.app.Host.Start(proc.Command{
		Path: r.path, Argv: r.cfg.argv, Env: c.env, Grace: r.cfg.killAfter,
		Stdin: r.app.Stdin, Stdout: term.HandOver(r.app.Stdout), Stderr: term.HandOver(r.app.Stderr),
	})
	if err == nil && r.onTrial() {
		trial := context.Background()
		if r.worked != nil && r.turns.lease != nil {
			// When the turn is lost, another instance may restart. This one must serve by then.
			trial = r.turns.lease.Context()
		}
		if r.worked != nil { // however many values were refused since
			r.secrets.Add(r.worked.tree)
		}
		r.secrets.Add(c.tree)
		r.health = r.checkHealth(trial, c.env)
	}
	if err == nil && r.firstStart.isAwaited() {
		r.awaitFirstPass()
	}
	awaitsStart := r.cfg.readyAddress != "" || r.proof.state != notOwed
	if err == nil && !r.onTrial() && awaitsStart {
		r.secrets.Add(c.tree)
		r.warmUp = r.checkHealth(context.Background(), c.env)
	}
	return err
}

// stop ends the command and its children.
func (r *rollout) stop() {
	r.drain.setUp(false)
	r.drain.stopLeaving()
	r.warmUp.stop()
	r.proof.stop()
	r.firstStart.check.stop()
	r.health.stop()
	r.failure = nil
	if r.Process == nil {
		return
	}
	r.End(r.cfg.killAfter)
	r.awaitGone()
}

// finish ends the supervision of a command that has exited for good. If it was asked to, the processes
// that it has left get --kill-after to follow.
func (r *rollout) finish() {
	r.drain.setUp(false)
	if r.life.state == serving {
		r.Close()
		return
	}
	r.Dismiss()
	kill := time.AfterFunc(r.cfg.killAfter, func() { r.End(0) })
	defer kill.Stop()
	r.awaitGone()
}

// awaitGone passes signals on until the command and all its children have exited.
func (r *rollout) awaitGone() {
	for {
		select {
		case <-r.WhenGone():
			r.Close()
			return
		case s := <-r.signals:
			r.forward(s)
		}
	}
}

// forward passes a signal on to the command. If the signal may ask it to end, it is not restarted.
func (r *rollout) forward(s proc.Signal) {
	r.life.noteSignal(s, r.cfg.killAfter)
	if r.life.state == ending {
		r.drain.setUp(false)
		r.drain.enter(notDraining)
		r.turns.giveBack()
		r.reporter.Stopping() // a drain is no sickness
	}
	r.Signal(s)
}
