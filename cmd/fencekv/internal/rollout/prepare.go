package rollout

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// recordSize is more than the key and the value of a record need in a transaction.
const recordSize = 16 << 10

// preparation finds out whether a change can be watched and undone, and makes its first record.
type preparation struct {
	*setup
	dry      bool // it has no lock, and no run follows
	narrator *narrator

	status *wire.RolloutStatus
	way    way
	record records.Record
	backup *backup

	dropped []string // a clause for each default that can't work
}

func (r *Flags) newPreparation(a *cli.App, c *cli.Caller, plan *plans.Plan) *preparation {
	s := &setup{Flags: r, app: a, client: c, prefix: plan.Have.Prefix, changes: plan.Changes, isSaved: plan.IsSaved()}
	return &preparation{setup: s, narrator: &narrator{setup: s}}
}

// Preview returns the error with which Run would refuse the plan itself. It needs only the right to read.
func (r *Flags) Preview(ctx context.Context, a *cli.App, c *cli.Caller, plan *plans.Plan) error {
	if !r.On || len(plan.Changes) == 0 {
		return nil
	}
	p := r.newPreparation(a, c, plan)
	p.dry = true
	r.WarnOfSickness(ctx, a, c, p.prefix, true)
	err := p.prepare(ctx, plan)
	h := r.givesWayTo(err)
	if h == nil {
		p.warnOfDropped(a)
		return err
	}
	if !isUnwatched(p.status) && !trees.IsUnderWay(p.status.Rollout) { // apply waits for a rollout that is under way
		cli.Notef(a, "note: apply would write without a rollout, because %s\n", h.why)
	}
	return nil
}

// TurnOffWithoutConsumers turns the rollout off if no consumer of prefix runs, because nobody could try the change.
func (r *Flags) TurnOffWithoutConsumers(ctx context.Context, c *cli.Caller, prefix string) error {
	s, err := trees.ReadRollout(ctx, c, prefix, 1)
	if err == nil && trees.CountConsumers(s.Counts) == 0 {
		r.On = false
	}
	return err
}

// refuseForNow returns a refusal that is about the state of the fleet or the cluster. A preview only warns of it,
// because that state may change before the plan is applied.
func (p *preparation) refuseForNow(refusal error) error {
	if refusal == nil || !p.dry || p.givesWayTo(refusal) != nil {
		return refusal
	}
	cli.Notef(p.app, "warning: apply would fail now: %v\n", refusal)
	return nil
}

// prepare reads the old values. It returns an error if the change could not be watched or undone.
func (p *preparation) prepare(ctx context.Context, plan *plans.Plan) error {
	s, err := trees.ReadRollout(ctx, p.client, p.prefix, 1)
	if err != nil {
		return err
	}
	p.status = &s
	p.inherits = p.inheritsRollout(&s)
	if p.way, err = p.chooseWay(ctx, &s); err != nil {
		return err
	}
	if p.way == spareCure {
		return p.refuseForNow(p.refuseToAbortCure(&s))
	}
	isSilent := !p.dry && p.app.Flags.Output == cli.AsJSON // a refusal must be all that stderr has
	if !isSilent {
		p.narrator.warnOfUnseen(&s)
		if p.check != "" {
			follow.Check(p.check).WarnOfFlaws(p.app, "--check")
		}
	}
	if err := p.checkOptional(ctx, &s); err != nil {
		return err
	}
	if err := p.refuseForNow(p.checkConsumers(&s)); err != nil {
		return err
	}
	if p.way == abortFirst {
		plan, err = p.prepareTakeOver(ctx, &s, plan)
	} else {
		p.backup, err = readBackup(ctx, p.setup, plan)
	}
	if err != nil {
		return err
	}
	if p.way == abortFirst && len(p.changes) == 0 { // the abort will do all
		return nil
	}
	p.record.PlanTree(p.countKeys(plan), p.previous(&s))
	if err := p.refuseForNow(p.prepareTrials(ctx)); err != nil {
		return err
	}
	if err := p.prepareStages(ctx, &s); err != nil {
		return err
	}
	p.record.Steer(p.settings())
	if p.entrusts() {
		p.record.Entrust(p.settings())
	}
	if len(p.changes) > 0 {
		return p.checkUndo(ctx, plan)
	}
	if s.State == wire.RolloutStuck { // this run continues it
		p.record.InheritReason(s.Rollout.Reason)
	}
	return nil
}

// previous returns a revision with the keys before the change that the run watches, or 0.
func (p *preparation) previous(s *wire.RolloutStatus) uint64 {
	switch {
	case len(p.changes) > 0:
		return p.backup.before.Revision
	case s.State != wire.RolloutStuck:
		return 0
	case p.way == watchAgain && s.Revision != s.Rollout.Revision: // without stages, an abort would undo the later writes too
		return 0
	case s.Rollout.Stage == nil && !p.inherits && s.Revision > s.Rollout.Revision: // the same
		return 0
	}
	return s.Rollout.Previous
}

// countKeys returns how many keys the tree has after a plan.
func (p *preparation) countKeys(plan *plans.Plan) int {
	return len(p.backup.before.Keys) + plan.Count(tree.Add) - plan.Count(tree.Delete)
}

func deletedKeys(changes []tree.Change) (keys []string) {
	for _, c := range changes {
		if c.Kind == tree.Delete {
			keys = append(keys, c.Key)
		}
	}
	return keys
}

// prepareTakeOver returns the plan that will be left after the abort of a stuck rollout. The other checks are about
// that one, so that their refusals come before the abort.
func (p *preparation) prepareTakeOver(ctx context.Context, s *wire.RolloutStatus, plan *plans.Plan) (*plans.Plan, error) {
	rest, err := plan.PredictAbort(ctx, s.Rollout.Revision)
	if err != nil {
		return nil, err
	}
	p.changes, p.backup = rest.Changes, backupOf(p.setup, rest)
	if p.dry {
		cli.Notef(p.app, "note: apply would first abort the stuck rollout, and then roll out %s\n", term.CountOf(len(rest.Changes), "change"))
	}
	return rest, nil
}

// checkConsumers returns an error if too few consumers report. Otherwise a missing right would make
// every rollout succeed.
func (r *Flags) checkConsumers(s *wire.RolloutStatus) error {
	n := trees.CountConsumers(s.Counts) + int(s.Counts.Restarted)
	if n >= r.consumers {
		return nil
	}
	need := fmt.Sprintf("%s is %d", r.nameOf("min-consumers"), r.consumers)
	if !r.insists {
		need = "a rollout needs a running consumer that tries the change"
	}
	return fmt.Errorf("%s has %s, and %s. Nothing was changed\n"+
		"To report, consumers need --watch, and the \"read\" and \"rollout\" rights on %[1]s\n"+
		"Consumers that are down don't report either. %[4]s",
		s.Prefix, term.CountOf(n, "consumer"), need,
		advisePlainWrite+r.advise("If your programs only read the keys, and never report", "rollout", "false"))
}

// checkUndo returns an error unless the change and its undo each fit into one transaction, and the
// store would still accept the old values. Its schemas may have changed since they were written.
func (p *preparation) checkUndo(ctx context.Context, plan *plans.Plan) error {
	var puts []client.Op
	forward := recordSize + p.stagesSize()
	back := forward
	for _, c := range p.changes {
		key := p.prefix + c.Key
		old, existed := p.backup.before.Keys[key]
		forward += len(key) + len(c.Want.ContentType) + len(c.Want.Data)
		back += len(key) + len(old.ContentType) + len(old.Value)
		if existed {
			puts = append(puts, p.backup.restoreOp(c.Key, client.Condition{}))
		}
	}
	const advice = "Pass --rollout=false, or split the change. Nothing was changed"
	if len(p.changes) >= fsm.MaxTxnOps || max(forward, back) > fsm.MaxTxnBytes {
		return hinder("the change is too large to be made and undone in one transaction",
			fmt.Errorf("%s needs a change that can be made and undone in one transaction, but this one is too large\n%s", p.nameOf("rollout"), advice))
	}
	if err := p.checkSpace(ctx, plan); err != nil || len(puts) == 0 {
		return err
	}
	refusals, err := p.client.CheckTxn(ctx, p.prefix, puts)
	if err == nil && len(refusals) > 0 && !plans.LacksSpace(&refusals[0]) { // checkSpace knows better
		why := fmt.Sprintf("the store would refuse the current values (%s %s)", refusals[0].Code, term.Printable(refusals[0].Key))
		err = hinder(why+" in an undo", fmt.Errorf("%s could not undo this change, because %s\n%s", p.nameOf("rollout"), why, advice))
	}
	return err
}

// checkSpace returns an error unless quotas and the store have space for the change and its undo. It
// leaves other refusals to the change itself.
func (p *preparation) checkSpace(ctx context.Context, plan *plans.Plan) error {
	if p.dry { // this check needs a token, and the right to write the record
		return nil
	}
	failed := p.record.Padded(steering.MaxFailure)
	ops := append(plan.Ops(p.changes), recordOp(p.prefix, &failed, client.Condition{}))
	refusals, err := p.client.CheckUndo(ctx, p.prefix, ops, client.Fence(p.record.Token), client.Reason(p.record.Reason))
	if err == nil && len(refusals) > 0 && plans.LacksSpace(&refusals[0]) {
		err = hinder("an undo would have no space: "+term.Printable(refusals[0].Detail),
			fmt.Errorf("%s would have no space to undo this change: %s\nNothing was changed", p.nameOf("rollout"), refusals[0].Detail))
	}
	return err
}

// prepareTrials adds --repeat-trial to the record. It returns an error if the cluster would ignore that.
func (p *preparation) prepareTrials(ctx context.Context) error {
	if !p.repeats {
		return nil
	}
	s, err := trees.ReadRollout(ctx, p.client, p.prefix, 1, withStages)
	if err != nil {
		return err
	}
	trials := cmp.Or(s.Stages.Trials, &wire.Trials{Obstacle: "the cluster's level is too low. Run fencekv upgrade finalize"}) // a node of 0.13.0
	switch obstacle := term.Printable(trials.Obstacle); {
	case obstacle == "":
		p.record.SetPolicy(records.SurvivorTrial)
	case p.requires("repeat-trial"):
		return fmt.Errorf("%s can't work: %s\nNothing was changed%s", p.nameOf("repeat-trial"), obstacle, p.advise("To roll out without it", "repeat-trial", "false"))
	default:
		p.dropped = append(p.dropped, "a consumer that stops can undo the change, because "+obstacle)
	}
	return nil
}

// prepareStages gives the record its stages. It returns an error if they could not hold consumers back, or if
// this rollout would release those of another one. The pipeline has its lock, so no other one can begin.
func (p *preparation) prepareStages(ctx context.Context, s *wire.RolloutStatus) error {
	continues := len(p.changes) == 0 && s.State == wire.RolloutStuck && s.Rollout.Stage != nil && p.way == ordinary
	switch {
	case p.inherits, continues && (s.HeldBy == "" || len(p.stages) > 0 || isStuckInStages(s)):
		return p.continueStages(ctx)
	case s.HeldBy != "" && p.way != abortFirst:
		advice := "End that rollout first. To see how: " + trees.StatusCommand(p.client, s.HeldBy) + adviseAbort(p.client, s)
		if s.HeldBy == s.Prefix && trees.IsContinued(s.Rollout) {
			advice = trees.AdviseContinued(p.client, s)
		}
		err := fmt.Errorf("the rollout of %s has stages left, so some consumers don't have its change. Nothing was changed\n%s",
			s.HeldBy, advice+adviseTakeOver(s))
		if err := p.refuseForNow(hinder("the rollout of "+term.Printable(s.HeldBy)+" has stages left", err)); err != nil {
			return err
		}
	}
	if len(p.changes) == 0 || len(p.stages) == 0 {
		return nil
	}
	now, err := trees.ReadRollout(ctx, p.client, p.prefix, 1, withStages)
	if err != nil {
		return err
	}
	obstacle := term.Printable(strings.Replace(now.Stages.Obstacle, rollouts.AdvicePlainApply, advisePlainWrite, 1))
	switch {
	case obstacle == "":
	case p.requires("stages"):
		err := fmt.Errorf("%s can't hold the change back: %s\nNothing was changed%s",
			p.nameOf("stages"), obstacle, p.advise("To give all consumers each change at once", "stages", "[]"))
		if err := p.refuseForNow(err); err != nil {
			return err
		}
	default:
		p.dropped = append(p.dropped, "all consumers get the change at once, because "+obstacle)
		return nil
	}
	p.record.PlanStages(p.stages, deletedKeys(p.changes))
	return nil
}

func (p *preparation) warnOfDropped(a *cli.App) {
	for _, clause := range p.dropped {
		cli.Notef(a, "warning: %s\n", clause)
	}
}

// continueStages takes over the stages of a pipeline that has died. The same consumers stay admitted.
func (p *preparation) continueStages(ctx context.Context) error {
	dead, _, err := readRecord(ctx, p.client, p.prefix)
	if err != nil {
		return err
	}
	if dead.IsOpen() { // otherwise somebody has just ended it
		p.record.Continue(dead)
	}
	if p.inherits && dead.Verdict != nil { // its job has died before the undo
		p.record.Fail(*dead.Verdict)
	}
	return nil
}

// stagesSize returns how many bytes the stages add to the record.
func (p *preparation) stagesSize() int {
	if p.record.Stages == nil {
		return 0
	}
	return len((&records.Record{Stages: p.record.Stages}).Encode())
}

// adviseTakeOver returns a line that names the flag, if that would get the run through.
func adviseTakeOver(s *wire.RolloutStatus) string {
	return term.Mark(isStuckInStages(s), "\nTo let this change replace that rollout, add --take-over")
}

// adviseAbort returns a line with the command that undoes the rollout which holds consumers back, if that is stuck.
// Status leaves the command out while the change may be a good one.
func adviseAbort(c *cli.Caller, s *wire.RolloutStatus) string {
	line := func(revision uint64) string {
		return "\nTo undo it: " + trees.EndCommand(c, "abort", s.HeldBy, revision)
	}
	if r := s.Rollout; r != nil && r.Prefix == s.HeldBy && r.Phase == wire.PhaseStuck {
		return line(r.Revision)
	}
	for _, r := range s.Overlapping {
		if r.Prefix == s.HeldBy && r.Phase == wire.PhaseStuck {
			return line(r.Revision)
		}
	}
	return ""
}
