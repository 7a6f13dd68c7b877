package unattended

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

// listedConsumers is enough for steering, because a status has the worst first.
const listedConsumers = 5

// These are in the audit log.
const (
	codeContinued = "rollout_continued"
	codeFinished  = "rollout_finished"
	codeUndone    = "rollout_undone"
	codeLeft      = "rollout_left"
)

var errDisplaced = errors.New("the rollout has changed, or this node has lost its lease or the leadership")

// run is one attempt to bring an orphan to its end. It stops at the first thing that goes wrong. Unless that was a
// refusal, a later run begins again with the open stage.
type run struct {
	*orphan
	leader *Leader
	log    hclog.Logger
	lease  lease

	recorded uint64         // the revision that the record must have
	state    *fsm.State     // the latest one that was read
	live     *rollouts.Live // in that state
}

func newRun(l *Leader, o *orphan, state *fsm.State, r *rollouts.Live) *run {
	log := l.Log.With("prefix", o.prefix, "revision", r.Revision)
	return &run{orphan: o, leader: l, log: log, recorded: r.Value.Revision, state: state, live: r}
}

// survivePanic is needed because users write the record, and each new leader would die of it.
func (r *run) survivePanic() {
	if p := recover(); p != nil {
		r.refused = r.recorded
		r.log.Error("can't continue a rollout", "panic", p, "stack", string(debug.Stack()))
	}
}

func (r *run) perform(ctx context.Context) {
	r.leader.runs.Add(1)
	defer r.leader.runs.Add(-1)
	defer r.releaseLease(ctx)
	defer r.survivePanic()
	err := r.steer(ctx)
	switch {
	case err == nil:
	case isRefusal(err):
		r.log.Warn("a rollout stays stuck, because the store refuses to continue it", "error", err)
		_ = r.leave(ctx, records.LeftForRefusal) // that may be refused too
		r.refused = r.recorded
	default:
		r.log.Info("stopped continuing a rollout", "reason", err)
	}
}

// steer performs the steps of a pipeline, up to the one that ends the rollout.
func (r *run) steer(ctx context.Context) error {
	if err := r.claim(ctx); err != nil {
		return err
	}
	state, step := steering.Start(steering.ForNode(r.leader.Name, r.live.Unattended), r.live.Record, time.Now())
	for {
		if step.Stores() {
			if err := r.store(ctx, &state.Record); err != nil {
				return err
			}
		}
		select {
		case <-time.After(r.leader.stretch(step.Pause)):
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := r.renewLease(ctx); err != nil {
			return err
		}
		if err := r.read(ctx); err != nil {
			return err
		}
		facts := steering.Facts{Status: r.status(ctx), Now: time.Now()}
		state, step = steering.Next(state, facts)
		if step.IsEnd() || step.Action == steering.Check {
			return r.end(ctx, state.Record, step, facts.Status)
		}
	}
}

// status has no text from the reports under other prefixes. The record may quote it, and has other readers than those.
func (r *run) status(ctx context.Context) *wire.RolloutStatus {
	mayQuote := func(key string) bool {
		below, isReport := strings.CutPrefix(key, wire.RolloutPrefix)
		return !isReport || strings.HasPrefix(below, r.prefix)
	}
	q := r.leader.CompleteQuery(ctx, r.state, r.principal(), rollouts.Query{Prefix: r.prefix, Limit: listedConsumers, Stages: true, MayRead: mayQuote})
	s := q.Status(r.state)
	s.StoreRevision = r.state.Revision()
	return s
}

// claim writes the record unchanged. That stops an earlier leader, and makes the token of a paused pipeline stale.
// The lease comes second, or a node that can't write would keep the alert from firing.
func (r *run) claim(ctx context.Context) error {
	if err := r.read(ctx); err != nil {
		return err
	}
	if err := r.store(ctx, &r.live.Record); err != nil {
		return err
	}
	if err := r.acquireLease(ctx); err != nil {
		return err
	}
	r.report(codeContinued, "continuing a rollout whose pipeline is gone")
	return nil
}

// read returns an error unless the rollout is still this run's, and the leader may act on it.
func (r *run) read(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, call.ReadTimeout)
	defer cancel()
	state, err := r.leader.Node.Read(ctx)
	if err != nil {
		return err
	}
	live := rollouts.Read(state, r.prefix)
	if !r.leader.Node.IsLeader() || !live.IsOrphan(state, r.prefix, r.leader.Now()) || live.Value.Revision != r.recorded {
		return errDisplaced
	}
	r.state, r.live = state, live
	r.turn.observe(state)
	return nil
}

func (r *run) end(ctx context.Context, record records.Record, step steering.Step, status *wire.RolloutStatus) error {
	node := r.live.Ender("node " + r.leader.Name)
	switch step.Action {
	case steering.Finish:
		record.SignByNode(node)
		return r.conclude(r.store(ctx, &record), codeFinished, "finished a rollout")
	case steering.Undo:
		if step.Failure == steering.LockLost { // unlike a pipeline, the node can begin again
			return errDisplaced
		}
		record.SignByNode(node)
		return r.conclude(r.undo(ctx, &record, step.Failure, status), codeUndone, "undid a rollout: "+step.Failure.Reason())
	case steering.Hold:
		stored := r.live.Record // that of the step may already have the next stage
		stored.StopUntested(rollouts.UntestedCase(status))
		return r.conclude(r.store(ctx, &stored), codeLeft, "left a rollout stuck, because its change can't be tested")
	case steering.Check:
		return r.leave(ctx, records.LeftForCheck)
	}
	return errDisplaced
}

// leave keeps all leaders from continuing the rollout.
func (r *run) leave(ctx context.Context, why string) error {
	if err := r.read(ctx); err != nil {
		return err
	}
	stored := r.live.Record
	stored.Leave(why)
	return r.conclude(r.store(ctx, &stored), codeLeft, "left a rollout stuck: "+why)
}

// conclude reports the last write of a run, and returns its error.
func (r *run) conclude(err error, code fsm.Code, message string) error {
	switch {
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

func (r *run) principal() fsm.Who { return r.live.Principal(r.leader.Now()) }
