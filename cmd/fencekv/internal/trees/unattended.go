package trees

import (
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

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
