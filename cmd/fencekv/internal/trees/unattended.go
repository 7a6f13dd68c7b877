package trees

import (
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// IsContinued reports whether there is a stuck rollout that a node continues.
func IsContinued(r *wire.Rollout) bool {
	return r != nil && r.Phase == wire.PhaseStuck && r.ContinuedBy != ""
}

// Continuing is shown in place of stuck while a node continues the rollout, because nobody has to act.
const Continuing = "continuing"

// DescribePhase returns a text such as "baking", or "continuing on node n1".
func DescribePhase(phase, continuedBy string) string {
	if continuedBy == "" {
		return phase
	}
	return Continuing + " on node " + term.Printable(continuedBy)
}

// DescribeNodeEnd says what the node has done that has ended a rollout.
func DescribeNodeEnd(r *wire.Rollout) string {
	verb := "undone"
	if r.Phase == wire.PhaseDone {
		verb = "finished"
	}
	return term.Printable(r.EndedBy) + " has " + verb + " the rollout, because its pipeline was gone"
}

// AdviseContinued replaces the advice for a stuck rollout while a node continues it. No line begins with "To undo",
// because scripts run those.
func AdviseContinued(caller *cli.Caller, s *wire.RolloutStatus) string {
	plan := "continues the rollout, and will finish or undo it"
	if rollouts.CountBlamed(s.Counts) > 0 {
		plan = "continues the rollout, and is about to undo its change"
	}
	return "The pipeline is gone. Node " + term.Printable(s.Rollout.ContinuedBy) + " " + plan +
		"\nNobody has to act. An abort, an accept or the next job still wins over the node" +
		"\nTo follow it: " + caller.Advise("fencekv rollout status %s --watch", s.Prefix)
}
