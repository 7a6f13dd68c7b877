package driver

import (
	"context"
	"errors"
	"runtime/debug"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// listedConsumers is usually enough for steering, because a status has the worst first.
const listedConsumers = 5

// These are in the audit log, for a rollout whose job is gone.
const (
	codeContinued = "rollout_continued"
	codeFinished  = "rollout_finished"
	codeUndone    = "rollout_undone"
	codeLeft      = "rollout_left"
)

var (
	errDisplaced  = errors.New("the rollout has changed, or this node has lost its lease or the leadership")
	errNeedsCheck = errors.New("the job is gone, and only it can run the check")
)

// run is one attempt to bring a rollout to its end. It stops at the first thing that goes wrong. A later run continues
// with what the record says, unless the store has refused this one and the job is gone.
type run struct {
	rolloutID
	leader    *Leader
	log       hclog.Logger
	lease     lease
	isRefused bool

	recorded uint64            // the revision that the record must have; 0 for any
	state    *fsm.State        // the latest one that was read
	live     *rollouts.Live    // in that state
	settings *records.Settings // of live
}

func (r *run) perform(ctx context.Context) {
	r.leader.runs.Add(1)
	defer r.leader.runs.Add(-1)
	defer r.releaseLease(ctx)
	defer r.survivePanic()
	switch err := r.steer(ctx); {
	case err == nil:
	case errors.Is(err, errNeedsCheck):
		r.leave(ctx, records.LeftForCheck)
	case isRefusal(err) && r.hasJob(): // the job limits how long that is tried
		r.log.Warn("the store refuses the next step of a rollout", "error", err)
	case isRefusal(err):
		r.log.Warn("a rollout stays stuck, because the store refuses to continue it", "error", err)
		r.leave(ctx, records.LeftForRefusal)
		r.isRefused = true
	default:
		r.log.Debug("stopped steering a rollout", "reason", err)
	}
}

// survivePanic is needed because users write the record, and each new leader would die of it.
func (r *run) survivePanic() {
	if p := recover(); p != nil {
		r.isRefused = true
		r.log.Error("can't steer a rollout", "panic", p, "stack", string(debug.Stack()))
	}
}

// steer performs steps, up to the one that ends the run.
func (r *run) steer(ctx context.Context) error {
	if err := r.readAfter(ctx, 0); err != nil {
		return err
	}
	if verdict := r.live.Verdict; verdict != nil { // the job has died before its undo
		return r.fail(ctx, *verdict, r.status(ctx, listedConsumers))
	}
	// The next leader needs the time on which the nodes agree, but a jump of that must not end a bake.
	agreed, began := r.leader.Now(), time.Now()
	state := steering.Start(*r.settings, r.live.Record, agreed)
	limit := listedConsumers
	if state.NeedsAllConsumers() {
		limit = wire.MaxPage
	}
	for {
		status := r.status(ctx, limit)
		if status.Rollout.Phase == wire.PhaseSuperseded {
			return errDisplaced
		}
		var step steering.Step
		var err error
		state, step = steering.Next(state, status, agreed.Add(time.Since(began)))
		switch step.Action {
		case steering.Store:
			err = r.store(ctx, state.Record)
		case steering.Ask:
			err = r.ask(ctx, state.Record, step.Question)
		case steering.Finish:
			return r.finish(ctx, state.Record)
		case steering.Fail:
			return r.fail(ctx, step.Verdict, status)
		}
		if err != nil {
			return err
		}
		if err := r.readAfter(ctx, step.Pause); err != nil {
			return err
		}
	}
}

// readAfter pauses, and reads the store. It returns an error unless the leader may still steer this rollout.
func (r *run) readAfter(ctx context.Context, pause time.Duration) error {
	select {
	case <-time.After(r.leader.stretch(pause)):
	case <-ctx.Done():
		return ctx.Err()
	}
	limited, cancel := context.WithTimeout(ctx, call.ReadTimeout)
	defer cancel()
	state, err := r.leader.Node.Read(limited)
	if err != nil {
		return err
	}
	live := rollouts.Read(state, r.prefix)
	settings := live.Settings(state, r.prefix, r.leader.Now())
	switch {
	case !r.leader.Node.IsLeader(), settings == nil, idOf(r.prefix, live) != r.rolloutID:
		return errDisplaced
	case r.recorded != 0 && live.Value.Revision != r.recorded:
		return errDisplaced
	}
	r.state, r.live, r.settings, r.recorded = state, live, settings, live.Value.Revision
	if r.isAlone() {
		return r.keepLease(ctx)
	}
	return nil
}

// isAlone reports whether the job is gone.
func (r *run) isAlone() bool { return r.live.Phase == wire.PhaseStuck }

// hasJob reports whether the job is known to live.
func (r *run) hasJob() bool { return r.live != nil && !r.isAlone() }

// status has no text from the reports under other prefixes. The record may quote it, and has other readers than those.
func (r *run) status(ctx context.Context, limit int) *wire.RolloutStatus {
	mayQuote := func(key string) bool {
		below, isReport := strings.CutPrefix(key, wire.RolloutPrefix)
		return !isReport || strings.HasPrefix(below, r.prefix)
	}
	q := r.leader.CompleteQuery(ctx, r.state, r.principal(), rollouts.Query{Prefix: r.prefix, Limit: limit, Stages: true, MayRead: mayQuote})
	s := q.Status(r.state)
	s.StoreRevision = r.state.Revision()
	return s
}

// ask returns once the job has confirmed the open stage, or is gone.
func (r *run) ask(ctx context.Context, record records.Record, q records.Question) error {
	if !r.isAlone() {
		record.Ask(q)
		if err := r.store(ctx, record); err != nil {
			return err
		}
	}
	for pause := time.Second / 50; !r.isAlone(); pause = min(pause*3/2, time.Second/4) {
		r.recorded = 0 // the job answers by writing the record
		if err := r.readAfter(ctx, pause); err != nil || r.live.Question == "" {
			return err
		}
	}
	if r.settings.HasCheck {
		return errNeedsCheck
	}
	return nil
}

func (r *run) finish(ctx context.Context, record records.Record) error {
	if r.isAlone() {
		record.SignByNode(r.ender())
	}
	return r.conclude(r.store(ctx, record), codeFinished, "finished a rollout")
}

// fail changes the stored record, and not that of steering, which may already have the next stage.
func (r *run) fail(ctx context.Context, verdict records.Verdict, status *wire.RolloutStatus) error {
	record, failure := r.live.Record, steering.Failure(verdict.Failure)
	if verdict.Undoes && r.isAlone() {
		record.SignByNode(r.ender())
		return r.conclude(r.undo(ctx, record, failure, status), codeUndone, "undid a rollout: "+failure.Reason())
	}
	if failure.IsUntested() {
		record.StopUntested(rollouts.UntestedCase(status))
	}
	record.Fail(verdict)
	return r.conclude(r.store(ctx, record), codeLeft, "left a rollout stuck, because its change can't be tested")
}

// leave keeps all leaders from continuing the rollout without its job. If that fails, the next run tries again.
func (r *run) leave(ctx context.Context, why string) {
	if r.live == nil || !r.isAlone() {
		return
	}
	record := r.live.Record
	record.Leave(why)
	_ = r.conclude(r.store(ctx, record), codeLeft, "left a rollout stuck: "+why)
}

// conclude reports the last write of a run whose job is gone, and returns its error.
func (r *run) conclude(err error, code fsm.Code, message string) error {
	switch {
	case !r.isAlone():
	case err == nil:
		r.report(code, message)
	case isUnknown(err):
		r.actor().Audit(fsm.Code(wire.CodeOutcomeUnknown), 0)
	}
	return err
}

func (r *run) report(code fsm.Code, message string) {
	r.log.Info(message, "principal", r.principal().Principal)
	r.actor().Audit(code, r.recorded)
}

func (r *run) ender() records.Ender { return r.live.Ender("node " + r.leader.Name) }

func (r *run) principal() fsm.Who { return r.live.Principal(r.state, r.leader.Now()) }
