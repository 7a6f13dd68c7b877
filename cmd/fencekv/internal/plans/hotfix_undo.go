package plans

import (
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/steering"
)

// A rollout's change is taken back in two ways. An undo is the decision of apply or the leader, and the files may
// try the change again. An abort that somebody has asked for is a hotfix.

// TakenOverReason is the reason of the abort that makes way for a new change. It is the only sign of one that 0.11.0
// has made, so it never changes.
const TakenOverReason = "a new change has taken it over"

func beginsWithUndo(writes []keyWrite) bool {
	return len(writes) >= 2 && isUndoOf(writes[1], writes[0])
}

// isUndoOf reports whether apply, its script or the leader has taken back w with next.
func isUndoOf(w, next keyWrite) bool {
	switch {
	case w.Token == 0, !history.HasRollbackReason(next.Reason):
		return false
	case next.isSignedUndo():
		return true
	case next.Token != w.Token, next.author() != w.author(), strings.HasSuffix(next.RequestID, rollouts.AbortMark):
		return false
	}
	// The holder of the lock has made both. A script's own rollback ends no rollout, but an abort does, and it
	// borrows the token.
	return next.why() == rollouts.UndoReason || !w.hasFailed
}

// isSignedUndo reports whether a write shows by itself that it is the undo of a take-over or of the leader.
func (w keyWrite) isSignedUndo() bool {
	switch {
	case strings.HasSuffix(w.RequestID, rollouts.TakeOverMark):
		return true
	case w.Holder != rollouts.AbortHolder, strings.HasSuffix(w.RequestID, rollouts.AbortMark):
		return false
	}
	return w.why() == TakenOverReason || steering.IsReason(w.why())
}

// why returns the reason that was given for a rollback.
func (w keyWrite) why() string {
	_, why, _ := strings.Cut(w.Reason, ": ")
	return why
}
