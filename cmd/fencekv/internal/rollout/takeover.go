package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/steering"
)

// apply aborts a rollout in these cases:
//
//  1. It has a new change, and a stuck rollout of its prefix holds consumers back. A record holds back only one
//     change, so a new one on top would give the stuck values to everybody.
//  2. It has the same change, but that rollout can never pass. See hasFailedForGood.
//  3. It has resumed such a rollout, and has seen its change fail. See steering.Abort.
//  4. It has a new change and --unattended, and the leader is about to undo the stuck one. See displacesUndo.
//
// It finds that out under the lock, and aborts after it has released the lock. The route then needs no admin right,
// and plans don't take its writes for hotfixes.

// TakeOverFlag is no setting of a target, because it says what a job may do to the rollouts of others.
const TakeOverFlag = "take-over"

// abortWait is how long an abort waits for the lock. Another apply may hold that while it looks at the rollout.
const abortWait = 5 * time.Second

// abortDue ends the work under the lock, and says what must follow.
type abortDue struct {
	follow func(context.Context) error
}

func (*abortDue) Error() string { return "the rollout must be aborted" }

// WithToken is cli.App.WithToken for work that calls Run. It finishes what a take-over can't do under the lock.
// If the work starts a run of --run, WithToken records its end.
func WithToken(ctx context.Context, a *cli.App, c *cli.Caller, prefix string, f *plans.Flags, work func(context.Context, uint64) error) error {
	var due *abortDue
	err := a.WithToken(ctx, c, prefix, f.Wait, f.Reason, func(ctx context.Context, token uint64) error {
		err := work(ctx, token)
		if !errors.As(err, &due) {
			f.Run.End(ctx, a, c, prefix, err)
		}
		return err
	})
	if due != nil {
		err = due.follow(ctx)
		f.Run.EndUnlocked(ctx, a, c, prefix, err)
	}
	return err
}

// CompleteTakeOver returns an error if the command could never take over. A job should learn that before an incident.
func (r *Flags) CompleteTakeOver(a *cli.App, f *plans.Flags) error {
	r.hasToken = a.Flags.Token != 0
	isTyped := r.flags.Changed(TakeOverFlag) || r.flags.Changed(UnattendedFlag)
	if r.hasToken && !isTyped {
		r.takesOver = false
	}
	if !r.On || !r.takesOver {
		return nil
	}
	if r.hasToken {
		return errors.New(r.nameTakeOver() + " does not go with a fencing token, because an abort needs the lock of the prefix to be free\n" +
			"Run apply outside fencekv lock, and without --fence-token")
	}
	if !r.flags.Changed("wait") { // the lock of a job that was just killed must expire first
		f.Wait = acceptWait
	}
	return nil
}

// isStuckInStages reports whether the rollout of exactly this prefix is stuck, and holds consumers back.
func isStuckInStages(s *wire.RolloutStatus) bool {
	return s.State == wire.RolloutStuck && s.HeldBy == s.Prefix
}

// way is how a run deals with the latest rollout of its prefix.
type way int

const (
	ordinary   way = iota // abort nothing first
	abortFirst            // abort it, and roll out the tree that the plan promises
	watchAgain            // all consumers have its change, so only watch them, without its past
)

func (s *setup) chooseWay(ctx context.Context, now *wire.RolloutStatus) (way, error) {
	switch {
	case s.displacesUndo(now):
		return abortFirst, nil
	case !s.mayAbort() || now.State != wire.RolloutStuck || now.Rollout.Stage == nil:
		return ordinary, nil
	case len(s.changes) > 0 && s.takesOver && isStuckInStages(now):
		return abortFirst, nil
	case len(s.changes) > 0:
		return ordinary, nil
	}
	switch hasFailed, err := s.hasFailedForGood(ctx); {
	case err != nil || !hasFailed:
		return ordinary, err
	case isStuckInStages(now):
		return abortFirst, nil
	}
	return watchAgain, nil
}

// hasFailedForGood reports whether a stuck rollout can never pass, even if all its consumers work now. An end counts
// against a rollout for as long as that lasts, although an outage or a deployment may have caused it. Only a new
// trial can tell.
func (s *setup) hasFailedForGood(ctx context.Context) (bool, error) {
	now, err := trees.ReadRollout(ctx, s.client, s.prefix, 1, withStages)
	if err != nil {
		return false, err
	}
	if trees.CountBlamed(now.Counts) > 0 { // a refusal comes first in the list. It is no matter of the past
		return now.Consumers[0].State == wire.ConsumerLost, nil
	}
	return now.Stages.Failure != "", nil
}

// takeOver aborts a stuck rollout, and rolls out the tree that a plan promises. All checks of the plan have passed.
func (s *setup) takeOver(ctx context.Context, before *wire.RolloutStatus, plan *plans.Plan, f *plans.Flags) error {
	stuck := before.Rollout
	abortID := plan.AbortID(stuck.Token)
	s.app.Host.OutliveReaders()                                                     // the change must follow the abort
	checkRun := func() error { return f.Run.Check(ctx, s.app, s.client, s.prefix) } // a newer run may have had the lock
	if err := s.abort(ctx, stuck.Token, plans.TakenOverReason, abortID, checkRun); err != nil {
		return err
	}
	if f.HasNotes(s.app) {
		cli.Notef(s.app, "aborted the stuck rollout of revision %d. Its old values are back in the store\n", stuck.Revision)
		if before.Cures {
			cli.Notef(s.app, "warning: its change had cured some consumers, so they may fail with the old values\n")
		}
	}
	var isRevert bool
	err := s.app.WithToken(ctx, s.client, s.prefix, f.Wait, f.Reason, func(ctx context.Context, token uint64) error {
		if err := f.Run.Start(ctx, s.app, s.client, s.prefix); err != nil {
			return err
		}
		rest, err := plan.AfterAbort(ctx, abortID)
		if err != nil {
			return err
		}
		if isRevert = len(rest.Changes) == 0; isRevert {
			return nil
		}
		once := *s.Flags
		once.takesOver = false
		err = once.Run(ctx, s.app, s.client, rest, token, f)
		f.Run.End(ctx, s.app, s.client, s.prefix, err)
		return err
	})
	if err != nil || !isRevert {
		return err
	}
	return s.awaitRevert(ctx, plan)
}

// awaitRevert is for a plan that has only taken the stuck change back. There is nothing left to try or to undo.
func (s *setup) awaitRevert(ctx context.Context, plan *plans.Plan) error {
	fmt.Fprintln(s.app.Stderr, "the plan has the same values, so nothing else is written")
	p := &pipeline{setup: s, backup: backupOf(s, plan), narrator: &narrator{setup: s}}
	t := p.steer(ctx, turn{state: steering.AfterRevert(s.settings())})
	p.narrator.announceOldValues(ctx, t)
	if t.step.Failure != steering.NoFailure {
		return cli.ExitStatus(wire.ExitRollout)
	}
	warnOfSickMachines(s.app, s.client, t.status)
	return nil
}

// abortFailed undoes the change of a rollout that this run has resumed, and returns how the command exits.
func (p *pipeline) abortFailed(ctx context.Context, t turn) error {
	record := t.state.Record
	always := func() error { return nil } // like an undo, this is right even if a newer run has started
	if err := p.abort(context.WithoutCancel(ctx), record.Token, t.step.Failure.Reason(), client.NewRequestID(), always); err != nil {
		if _, isExplained := errors.AsType[*trees.OutdatedError](err); !isExplained {
			p.narrator.explainFailedUndo(err)
			p.narrator.warnOfLeader(ctx, err)
		}
		return err
	}
	return p.awaitOldValues(ctx, t)
}

// abort ends the stuck rollout with a token, and writes its old values back. check can stop each try.
func (s *setup) abort(ctx context.Context, token uint64, reason, requestID string, check func() error) error {
	end := wire.EndRollout{Token: token, Holder: cli.DefaultHolder(s.app)}
	for began := time.Now(); ; {
		if err := check(); err != nil {
			return err
		}
		_, err := cli.Call(ctx, s.client, func(ctx context.Context) (*client.Committed, error) {
			return s.client.AbortRollout(ctx, s.prefix, end, client.Reason(reason), client.RequestID(requestID))
		})
		if client.CodeOf(err) != wire.CodeLockHeld || time.Since(began) > abortWait {
			return s.explainLostRace(ctx, token, err)
		}
		if err := pause(ctx, abortWait/10); err != nil {
			return err
		}
	}
}
