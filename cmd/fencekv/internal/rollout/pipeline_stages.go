package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/rollouts"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// continueStages takes over the stages of a pipeline that has died. The same consumers stay admitted.
func (p *pipeline) continueStages(ctx context.Context) error {
	stored, err := p.client.Get(ctx, rollouts.RecordKey(p.prefix))
	if err != nil {
		return err
	}
	var dead rollouts.Record
	if err := jsonerror.Unmarshal(stored.Value, &dead); err != nil {
		return fmt.Errorf("read %s: %w", stored.Key, err)
	}
	if rollouts.IsUnderWay(dead.Phase) { // otherwise somebody has just ended it
		p.record.Stages, p.record.Revision, p.record.Changes = dead.Stages, cmp.Or(dead.Revision, stored.Revision), dead.Changes
		p.record.Passed = dead.Passed
		if dead.Policy().HasSuccessors() { // they must stay admitted
			p.record.SetPolicy(p.repeatingPolicy())
		}
	}
	return nil
}

// stagesSize returns how many bytes the stages add to the record.
func (p *pipeline) stagesSize() int {
	if p.record.Stages == nil {
		return 0
	}
	return len((&rollouts.Record{Stages: p.record.Stages}).Encode())
}

func withStages(q url.Values) { q.Set("stages", "true") }

// needsProgress reports whether the rollout depends on wire.RolloutStatus.Stages, which the oldest nodes lack.
func (p *pipeline) needsProgress() bool {
	return p.record.Stages != nil || p.record.Policy().HasSuccessors()
}

// readStatus returns the status, with the progress of the stage if that is needed.
func (p *pipeline) readStatus(ctx context.Context) (wire.RolloutStatus, error) {
	if !p.needsProgress() {
		return trees.ReadRollout(ctx, p.client, p.prefix, namedConsumers)
	}
	return trees.ReadRollout(ctx, p.client, p.prefix, namedConsumers, withStages)
}

// watchStages waits, checks and bakes for each stage that has a size, and then admits all consumers.
func (p *pipeline) watchStages(ctx context.Context) error {
	p.noteConsumers(ctx)
	st := p.record.Stages
	for st != nil && st.Number <= int64(len(st.Sizes)) {
		fmt.Fprintln(p.app.Stderr, p.describeStage(&st.Stage))
		task := trees.DescribeStage(&st.Stage)
		s, err := p.watchUntil(ctx, task, func(s *wire.RolloutStatus) (bool, error) { return p.fillStage(ctx, s) })
		if err != nil {
			return err
		}
		p.passed = s
		for _, service := range survivorsOf(s) {
			p.record.NotePassed(service)
		}
		p.record.OpenNextStage(s.Stages, s.StoreRevision)
	}
	if st == nil {
		return nil
	}
	fmt.Fprintln(p.app.Stderr, p.describeStage(&st.Stage))
	_, err := p.await(ctx, "opening the last stage", func(s *wire.RolloutStatus) (bool, error) { return p.openStage(ctx, s) })
	return err
}

// openStage reports whether s shows the stage that the pipeline has reached. If not, it writes the record.
func (p *pipeline) openStage(ctx context.Context, s *wire.RolloutStatus) (bool, error) {
	if err := p.findFailure(s); err != nil {
		return false, err
	}
	if s.Rollout.Stage != nil && s.Rollout.Stage.Number == p.record.Stages.Number {
		return true, nil
	}
	return false, p.writeStages(ctx)
}

// fillStage admits the consumers that the stage lacks, and reports whether all of them work with the change.
func (p *pipeline) fillStage(ctx context.Context, s *wire.RolloutStatus) (bool, error) {
	if open, err := p.openStage(ctx, s); !open {
		return false, err
	}
	n, st := s.Stages, p.record.Stages
	if n.Untested {
		return false, untestedIn(s)
	}
	if n.NoCanary > 0 && !p.warned && !slices.Contains(st.Sizes, wire.StageEach) {
		p.warned = true
		advice := p.adviseLine("To give every service one", "stages: [each, "+term.Printable(strings.Join(st.Sizes, ", "))+"]")
		cli.Notef(p.app, "warning: this stage has no canary for %s, such as that of %s%s\n",
			term.CountOf(int(n.NoCanary), "service"), term.Printable(n.NoCanaryFor), cmp.Or(advice, "\nTo give every service one, begin --stages with each"))
	}
	isFirst := st.Chosen == 0
	if !p.record.AdmitMore(n, s.StoreRevision) {
		return p.arePlacesFilled(ctx, s) && n.Healthy == n.Admitted, nil
	}
	if countUnfilled(s) > 0 { // a successor may be new, and may stop
		p.noteConsumers(ctx)
	}
	isSmallest := st.Sizes[0] == wire.StageEach // a smaller stage would leave a service out
	if isFirst && n.More == n.Consumers && !isSmallest {
		cli.Notef(p.app, "warning: the first stage admits all consumers of the change, so none is held back\n")
	}
	isCanary := n.Admitted == 0 || countUnfilled(s) > 0 || st.Sizes[max(st.Number, 1)-1] == wire.StageEach
	if isCanary && survivorsOf(s) == nil { // otherwise the stage's clock times each service by itself
		p.canaries++
	}
	if n.More > 0 || p.record.Phase != wire.PhaseBaking {
		p.unbaked = true
	}
	return false, p.writeStages(ctx)
}

// needsBake is false for a later stage of a target that has admitted nobody new. A resumed pipeline can't know how
// long its first stage has baked, so that one always bakes.
func (p *pipeline) needsBake(s *wire.RolloutStatus) bool {
	if !p.HasTarget() || p.passed == nil || p.unbaked {
		return true
	}
	st, before := p.record.Stages, p.passed
	if st.Number <= int64(len(st.Sizes)) {
		return false
	}
	return before.Stages.Consumers > before.Stages.Admitted || s.Counts.Healthy > before.Counts.Healthy || newestSurvivor(s) > newestSurvivor(before)
}

// writeStages writes the record. It returns only a refusal. After an outage, the next status shows whether
// the write has to be made again.
func (p *pipeline) writeStages(ctx context.Context) error {
	_, err := p.writeRecord(ctx)
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		return nil
	}
	if _, unavailable := errors.AsType[*client.UnavailableError](err); unavailable {
		return nil
	}
	return err
}

// describeProgress says how many consumers are healthy. While a stage holds others back, it counts its own.
func describeProgress(s *wire.RolloutStatus) string {
	text := trees.DescribeCounts(s.Counts)
	if n := s.Stages; n != nil && s.HeldBy == s.Prefix {
		text = fmt.Sprintf("%d of %s healthy, %d held back", n.Healthy, term.CountOf(int(n.Admitted), "admitted consumer"), n.Consumers-n.Admitted)
	}
	return text + describeUnfilled(s)
}
