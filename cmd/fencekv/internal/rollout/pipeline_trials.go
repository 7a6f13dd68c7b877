package rollout

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// arePlacesFilled reports whether each consumer that has ended has a successor. It notes when the bake must begin again.
func (p *pipeline) arePlacesFilled(s *wire.RolloutStatus) bool {
	if s.Stages != nil && s.Stages.Trials != nil && s.Stages.Trials.BakeFrom > p.bakeFrom {
		if p.bakeFrom == 0 {
			cli.Notef(p.app, "a consumer has ended without reporting a failure, so its trial is repeated\n")
		}
		p.bakeFrom = s.Stages.Trials.BakeFrom
		p.canaries++
	}
	return countUnfilled(s) == 0
}

// trialBegan returns a revision that rises with each end, replacement and successor. It is 0 without --repeat-trial.
func (p *pipeline) trialBegan(s *wire.RolloutStatus) uint64 {
	if !p.record.RepeatTrial || s.Rollout == nil {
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

// describeUnfilled returns a text such as ", 1 place without a successor (web1)", or "".
func describeUnfilled(s *wire.RolloutStatus) string {
	n := countUnfilled(s)
	if n == 0 {
		return ""
	}
	name := term.Printable(s.Stages.Trials.UnfilledFor)
	return fmt.Sprintf(", %s without a successor%s", term.CountOf(n, "place"), term.Mark(name != "", " ("+name+")"))
}

// silentEndError is the failure of a rollout whose consumers have ended without saying why.
type silentEndError struct{ error }

// failureOf returns why the consumers have failed the rollout, or nil.
func failureOf(s *wire.RolloutStatus) error {
	failure := ""
	if s.Stages != nil {
		failure = s.Stages.Failure
	}
	hasReported := func(c wire.Consumer) bool {
		return !c.Unrelated && (c.State == wire.ConsumerRefused || c.State == wire.ConsumerLost && c.Reason != "")
	}
	switch isBlamed := trees.CountBlamed(s.Counts) > 0; {
	case isBlamed && slices.ContainsFunc(s.Consumers, hasReported):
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
