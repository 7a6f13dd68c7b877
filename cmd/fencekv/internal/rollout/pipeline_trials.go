package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// repeatingPolicy returns the policy of a rollout that repeats trials. Only a target allows orderly stops.
func (r *Flags) repeatingPolicy() rollouts.Policy {
	if r.HasTarget() {
		return rollouts.SurvivorTrial
	}
	return rollouts.RepeatedTrial
}

// arePlacesFilled reports whether each consumer that has ended has a successor. It notes when the bake must begin again.
func (p *pipeline) arePlacesFilled(ctx context.Context, s *wire.RolloutStatus) bool {
	if s.Stages != nil && s.Stages.Trials != nil && s.Stages.Trials.BakeFrom > p.bakeFrom {
		if p.bakeFrom == 0 {
			p.announceRepeat(ctx, s.Stages.Trials)
		}
		p.bakeFrom = s.Stages.Trials.BakeFrom
		p.canaries++
		p.unbaked = true
	}
	return countUnfilled(s) == 0
}

// announceRepeat says who has ended. Nodes name a consumer only until it is replaced.
func (p *pipeline) announceRepeat(ctx context.Context, t *wire.Trials) {
	who := term.Printable(t.UnfilledFor)
	if t.UnfilledFor == "" {
		names, _ := p.findEnded(ctx)
		who = cmp.Or(joinNames(names), "a consumer")
	}
	cli.Notef(p.app, "%s ended without reporting a failure. The change may not be to blame, so its trial is repeated with another process\n", who)
}

// trialBegan returns a revision that rises with each end, replacement and successor. It is 0 without --repeat-trial.
func (p *pipeline) trialBegan(s *wire.RolloutStatus) uint64 {
	if !p.record.Policy().HasSuccessors() || s.Rollout == nil {
		return 0
	}
	return max(p.bakeFrom, s.Rollout.Recorded)
}

func countUnfilled(s *wire.RolloutStatus) int {
	if s.Stages == nil || s.Stages.Trials == nil {
		return 0
	}
	return int(s.Stages.Trials.Unfilled)
}

// describeUnfilled returns a text such as ", waiting for a replacement of 1 consumer (web1)", or "".
func describeUnfilled(s *wire.RolloutStatus) string {
	n := countUnfilled(s)
	if n == 0 {
		return ""
	}
	name := term.Printable(s.Stages.Trials.UnfilledFor)
	return fmt.Sprintf(", waiting for a replacement of %s%s", term.CountOf(n, "consumer"), term.Mark(name != "", " ("+name+")"))
}

// silentEndError is the failure of a rollout whose consumers have ended without saying why.
type silentEndError struct{ error }

// failureOf returns why the consumers have failed the rollout, or nil.
func failureOf(s *wire.RolloutStatus) error {
	failure := ""
	if s.Stages != nil {
		failure = s.Stages.Failure
	}
	switch isBlamed := trees.CountBlamed(s.Counts) > 0; {
	case isBlamed && hasReportedFailure(s):
		return refusalOf(s)
	case isBlamed:
		return silentEndError{refusalOf(s)}
	case failure == "":
		return nil
	case s.Stages.Vacant > 0:
		return silentEndError{errors.New(failure)}
	}
	return errors.New(failure)
}

func hasReportedFailure(s *wire.RolloutStatus) bool {
	return slices.ContainsFunc(s.Consumers, func(c wire.Consumer) bool {
		return !c.Unrelated && (c.State == wire.ConsumerRefused || c.State == wire.ConsumerLost && c.Reason != "")
	})
}

// noteSurvivors gives a status to the clock of the stage, if there is one. It returns false while a service has no
// process that could outlast the bake.
func (p *pipeline) noteSurvivors(ctx context.Context, s *wire.RolloutStatus) bool {
	c := p.stage
	if c == nil {
		return true
	}
	switch all := survivorsOf(s); {
	case all != nil:
		c.noteSurvivors(all)
	case c.hasCandidates(): // a node of 0.7.0 has answered. It begins the bake again if one of them ends
		c.noteSurvivors(c.listed)
	default:
		c.noteSurvivors(nil)
		p.canaries++
	}
	c.noteProgress(s, p.canaries)
	if p.savePassed(ctx) {
		return false
	}
	if late := c.findStopped(); late != nil {
		p.announceStops(late)
	}
	return c.hasCandidates()
}

// savePassed notes the services that have outlasted the bake. The nodes need that only once a service has no process
// left, so only then it writes the record, and returns true.
func (p *pipeline) savePassed(ctx context.Context) bool {
	c := p.stage
	for _, service := range c.listed {
		hasPassed := len(service.Reports) > 0 && !c.outlasted[service.Service].IsZero()
		if hasPassed && p.record.NotePassed(service) {
			p.unsaved = true
		}
	}
	if !p.unsaved || c.hasCandidates() {
		return false
	}
	_, err := p.writeRecord(ctx) // the next poll finds a lost lock
	p.unsaved = err != nil
	return true
}

// announceStops says why a stage waits for a service. If a successor stops too, it advises long before the timeout.
func (p *pipeline) announceStops(late *wire.Survivors) {
	c, name := p.stage, term.Printable(late.Stopped)
	if !c.announced {
		c.announced = true
		cli.Notef(p.app, "%s has stopped, so another process of its service must stay up for %s\n", name, p.bake)
	}
	if !c.advised && c.noteSuccessor(*late) {
		c.advised = true
		cli.Notef(p.app, "warning: processes such as %s keep stopping. Unless one stays up for %s, the rollout will time out and fail%s\n",
			name, p.bake, p.adviseShorterBake(c.longest[late.Service]))
	}
}

// adviseShorterBake returns a further line with a bake that processes of this lifetime outlast, or "".
func (p *pipeline) adviseShorterBake(lifetime time.Duration) string {
	bake := max(time.Second, (lifetime / 2).Truncate(time.Second))
	if lifetime == 0 || bake >= p.bake {
		return ""
	}
	return p.adviseLine("If you restart the processes that often on purpose", "bake: "+bake.String())
}

// shortLivedError is the failure of a rollout in which no process of a service has outlasted the bake.
type shortLivedError struct {
	error
	longest time.Duration // for which one was seen with the change
}

var errNoProgress = errors.New("no progress")

// timedOut returns the failure after a timeout. state says what the pipeline has seen last.
func (p *pipeline) timedOut(state error) error {
	late := p.stage.findStopped()
	if late == nil {
		return fmt.Errorf("%w for %s (%s): %w", errNoProgress, p.timeout, p.nameOf("rollout-timeout"), state)
	}
	err := fmt.Errorf("%s has stopped with the new values, and no process of its service has stayed up for the bake of %s within the rollout-timeout of %s",
		late.Stopped, p.bake, p.timeout)
	return shortLivedError{err, p.stage.longest[late.Service]}
}

// adviseEnds returns advice for a failure that harmless ends of processes can cause too, or "".
func (p *pipeline) adviseEnds(failure error) string {
	const targets = "A target file allows orderly stops, such as those of cron tasks and migrations. See docs/configure/targets.md"
	if short, ok := errors.AsType[shortLivedError](failure); ok {
		return "Find out why it stopped: the new values may make a liveness probe fail" + p.adviseShorterBake(short.longest)
	}
	if _, silent := errors.AsType[silentEndError](failure); silent && p.record.Policy() == rollouts.SingleTrial {
		const how = "To let a successor try the change first"
		return "A deployment or a scale-in looks the same" + cmp.Or(p.adviseLine(how, "repeat-trial: true"), ". "+how+", add --repeat-trial\n"+targets)
	}
	s := p.latest
	if s == nil || s.Stages == nil || s.Stages.Trials == nil {
		return ""
	}
	lacksSuccessor := countUnfilled(s) > 0 && errors.Is(failure, errNoProgress)
	switch {
	case s.Stages.Failure == "" && !lacksSuccessor, hasReportedFailure(s):
	case p.record.Policy() == rollouts.SurvivorTrial && survivorsOf(s) == nil:
		return "The node that judged this runs fencekv 0.7.0, which counts even orderly stops against a change\n" +
			"If these were cron tasks or a deployment, upgrade all nodes, or apply the change while none runs"
	case s.Stages.Trials.OnlyStops:
		return targets
	}
	return ""
}
