package trees

import (
	"context"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Package advice has the words. The functions in this file print parts of it, with commands that reach the caller's cluster.

// RenderAdvice returns a list as lines.
func RenderAdvice(caller *cli.Caller, list advice.List) string {
	return strings.Join(advice.Lines(caller, list, term.Printable), "\n")
}

// RenderCauses lists the changes of some causes before the advice, for output that has no table of them.
func RenderCauses(caller *cli.Caller, causes []wire.Cause, list advice.List) string {
	return strings.Join(append(advice.Listed(causes, term.Printable), advice.Lines(caller, list, term.Printable)...), "\n")
}

// StatusReader reads the status of other prefixes for package advice.
func StatusReader(ctx context.Context, caller *cli.Caller) advice.Reader {
	return func(prefix string) *wire.RolloutStatus {
		s, err := ReadRollout(ctx, caller, prefix, 1)
		if err != nil {
			return nil
		}
		return &s
	}
}

func AdviseRefusal(ctx context.Context, caller *cli.Caller, s *wire.RolloutStatus) string {
	return RenderCauses(caller, s.Causes, advice.Refusal(s, StatusReader(ctx, caller)))
}

func AdviseStuckStatus(ctx context.Context, caller *cli.Caller, s *wire.RolloutStatus) string {
	return RenderAdvice(caller, advice.Stuck(s, StatusReader(ctx, caller)))
}

func AdviseContinued(caller *cli.Caller, s *wire.RolloutStatus) string {
	return RenderAdvice(caller, advice.Continued(s.Rollout, rollouts.CountBlamed(s.Counts) > 0))
}

func AdviseStuck(caller *cli.Caller, prefix string, revision uint64) string {
	return RenderAdvice(caller, advice.AbortOrAccept(prefix, revision))
}

func AdviseFailedStages(caller *cli.Caller, prefix string, revision uint64) string {
	return RenderAdvice(caller, advice.AbortOnly(prefix, revision))
}

// AdviseAccepting begins with a line break, unless there are no canaries.
func AdviseAccepting(caller *cli.Caller, canaries []wire.Canary) string {
	return term.Mark(len(canaries) > 0, "\n") + RenderAdvice(caller, advice.Accepting(canaries))
}

// EndCommand returns the command that aborts or accepts a rollout, and never a later one.
func EndCommand(caller *cli.Caller, verb, prefix string, revision uint64) string {
	return advice.Command(caller, wire.Advice{Action: verb, Prefix: prefix, Revision: revision})
}

// StatusCommand returns the command that shows the rollout of a prefix.
func StatusCommand(caller *cli.Caller, prefix string) string {
	return advice.Command(caller, wire.Advice{Action: wire.DoStatus, Prefix: prefix})
}

func IsContinued(r *wire.Rollout) bool { return advice.IsContinued(r) }

func HasFailedInStages(s *wire.RolloutStatus) bool { return advice.HasFailedInStages(s) }

func FailedCanaries(all []wire.Canary) []wire.Canary { return advice.FailedCanaries(all) }

func JoinRevisions(revisions []uint64) string { return advice.JoinRevisions(revisions) }
