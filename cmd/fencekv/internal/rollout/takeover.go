package rollout

import (
	"cmp"
	"context"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// apply aborts a rollout in these cases:
//
//  1. It has a new change, and a stuck rollout of its prefix holds consumers back. A record holds back only one
//     change, so a new one on top would give the stuck values to everybody.
//  2. It has the same change, but that rollout can never pass. See hasFailedForGood.
//  3. It has resumed such a rollout, and has seen its change fail. See records.Settings.Resumes.
//  4. It has a new change, and the leader is about to undo the stuck one. See displacesUndo.
//  5. It reverts a stuck change, and only an undo has space for that. See ExcuseRevert.
//
// The abort runs under the token of apply, so nobody can come between it and the new change. Its request ID tells
// plans that it is no hotfix.

// TakeOverFlag is no setting of a target, because it says what a job may do to the rollouts of others.
const TakeOverFlag = "take-over"

// CompleteTakeOver must follow Complete.
func (r *Flags) CompleteTakeOver(a *cli.App) { r.hasToken = a.Flags.Token != 0 }

// insistsOnTakeOver reports whether the command line has asked for what is otherwise only a default.
func (r *Flags) insistsOnTakeOver() bool {
	return r.takesOver && (r.flags.Changed(TakeOverFlag) || r.flags.Changed(UnattendedFlag))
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
	spareCure             // refuse, because an abort would make consumers sick again
)

func (s *setup) chooseWay(ctx context.Context, now *wire.RolloutStatus) (way, error) {
	if s.inheritsRollout(now) { // a first run would get no second trial either
		return ordinary, nil
	}
	w, err := s.findWay(ctx, now)
	switch {
	case w != abortFirst || !now.Cures || s.insistsOnTakeOver():
		return w, err
	case isStuckInStages(now):
		return spareCure, nil
	}
	return ordinary, nil // all consumers have the cure, so the new change can follow it
}

// findWay is chooseWay without regard to cures.
func (s *setup) findWay(ctx context.Context, now *wire.RolloutStatus) (way, error) {
	switch {
	case now.State != wire.RolloutStuck:
		return ordinary, nil
	case s.displacesUndo(now), len(s.changes) > 0 && now.Rollout.Token == s.revertedToken:
		return abortFirst, nil
	case now.Rollout.Stage == nil:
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
	if rollouts.CountBlamed(now.Counts) > 0 { // a refusal comes first in the list. It is no matter of the past
		return now.Consumers[0].State == wire.ConsumerLost, nil
	}
	return now.Stages.Failure != "", nil
}

func (s *setup) refuseToAbortCure(now *wire.RolloutStatus) error {
	return fmt.Errorf("some consumers work only with the change of the stuck rollout of %s, and an abort would make them fail again. Nothing was changed\n"+
		"To give that change to all, and then run this again: %s\nTo abort the rollout all the same, add --take-over",
		term.Printable(s.prefix), trees.EndCommand(s.client, "accept", s.prefix, now.Rollout.Revision))
}

// ExcuseRevert withdraws a plan's refusal for lack of space if the plan only takes a stuck change back. An abort
// does that, and may exceed a quota.
func (r *Flags) ExcuseRevert(ctx context.Context, c *cli.Caller, plan *plans.Plan) {
	if !plan.LacksOnlySpace() {
		return
	}
	if token, isRevert := r.findReverted(ctx, c, plan); isRevert {
		plan.Refused, r.revertedToken = nil, token
	}
}

// findReverted returns the token of a stuck rollout whose abort would do all that the plan does.
func (r *Flags) findReverted(ctx context.Context, c *cli.Caller, plan *plans.Plan) (token uint64, isRevert bool) {
	if !r.On || !r.takesOver {
		return 0, false
	}
	now, err := trees.ReadRollout(ctx, c, plan.Have.Prefix, 1)
	if err != nil || now.State != wire.RolloutStuck || now.Rollout.Previous == 0 {
		return 0, false
	}
	rest, err := plan.PredictAbort(ctx, now.Rollout.Revision)
	return now.Rollout.Token, err == nil && len(rest.Changes) == 0
}

// FreesSpace reports whether a plan must pass even if a quota is full.
func (r *Flags) FreesSpace(ctx context.Context, c *cli.Caller, plan *plans.Plan) bool {
	if len(plan.Changes) == plan.Count(tree.Delete) {
		return len(plan.Changes) > 0
	}
	_, isRevert := r.findReverted(ctx, c, plan)
	return isRevert
}

// TakeOverQuestion returns what a person must be asked before a take-over by default, or "". It comes before the
// lock, which would keep on-call and the leader waiting for the answer.
func (r *Flags) TakeOverQuestion(ctx context.Context, a *cli.App, c *cli.Caller, plan *plans.Plan) (string, error) {
	if !r.On || !r.owesQuestion(a) {
		return "", nil
	}
	s := r.newPreparation(a, c, plan).setup
	now, err := trees.ReadRollout(ctx, c, s.prefix, 1)
	if client.CodeOf(err) == wire.CodeForbidden { // then nothing is rolled out either
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if w, err := s.chooseWay(ctx, &now); err != nil || w != abortFirst {
		return "", err
	}
	stuck := now.Rollout
	r.askedToken = stuck.Token
	return term.Printable(fmt.Sprintf("The rollout by %s is stuck, and last advanced %s.", cmp.Or(stuck.Person.As(stuck.Author), stuck.Holder), advice.Ago(stuck.At))) + "\nAbort it first?", nil
}

func (r *Flags) owesQuestion(a *cli.App) bool {
	return !r.insistsOnTakeOver() && !a.Flags.Yes && cli.CanAsk(a)
}

// takeOver aborts the stuck rollout, and returns the plan that is left. All checks of that plan have passed.
func (p *preparation) takeOver(ctx context.Context, plan *plans.Plan, f *plans.Flags) (*plans.Plan, error) {
	stuck := p.status.Rollout
	if p.owesQuestion(p.app) && p.askedToken != stuck.Token {
		return nil, &trees.OutdatedError{
			Prefix: p.prefix,
			Wrong:  "another rollout has got stuck meanwhile, and this run would abort it",
			Advice: "Nothing was applied. Run the command again to be asked about that.",
		}
	}
	if err := plan.CheckCurrent(ctx); err != nil { // a plan that the user has agreed to may be old
		return nil, err
	}
	p.app.Host.OutliveReaders() // the change must follow the abort
	abortID := plan.AbortID(stuck.Token)
	if err := p.abort(ctx, stuck.Token, p.record.Token, plans.TakenOverReason, abortID); err != nil {
		return nil, err
	}
	if f.HasNotes(p.app) {
		cli.Notef(p.app, "aborted the stuck rollout. Its old values are back in the store\n")
		if p.status.Cures {
			cli.Notef(p.app, "warning: some consumers worked only with the aborted change, so they may fail with the old values\n")
		}
	}
	rest, err := plan.AfterAbort(ctx, abortID)
	if err != nil {
		return nil, err
	}
	isPrepared := len(p.changes) > 0 || len(rest.Changes) == 0
	p.changes = rest.Changes
	if !isPrepared { // the store could not predict what the abort leaves to do
		p.record.Replan(len(p.changes), nil)
		return rest, p.prepare(ctx, rest)
	}
	if p.backup, err = readBackup(ctx, p.setup, rest); err != nil {
		return nil, err
	}
	p.record.PlanTree(p.countKeys(rest), p.backup.before.Revision)
	p.record.Replan(len(p.changes), deletedKeys(p.changes))
	now, err := trees.ReadRollout(ctx, p.client, p.prefix, 1)
	p.status = &now
	return rest, err
}

// awaitRevert is for a plan that has only taken the stuck change back. There is nothing left to try or to undo.
func (s *setup) awaitRevert(ctx context.Context, plan *plans.Plan) error {
	fmt.Fprintln(s.app.Stderr, "the plan has the same values, so nothing else is written")
	p := &pipeline{setup: s, backup: backupOf(s, plan), narrator: &narrator{setup: s}}
	status := p.awaitOldValues(ctx, steering.HasOnlySickMachines) // the old values are what this run wants
	if status == nil {
		return cli.ExitStatus(wire.ExitRollout)
	}
	warnOfSickMachines(s.app, s.client, status)
	return nil
}

// abort ends the rollout with a token, and writes its old values back. own is the token of this run.
func (s *setup) abort(ctx context.Context, token, own uint64, reason, requestID string) error {
	end := wire.EndRollout{Token: token, Holder: cli.DefaultHolder(s.app), CallerToken: own}
	_, err := cli.Call(ctx, s.client, func(ctx context.Context) (*client.Committed, error) {
		return s.client.AbortRollout(ctx, s.prefix, end, client.Reason(reason), client.RequestID(requestID))
	})
	return err
}
