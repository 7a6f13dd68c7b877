package plans

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// targetMark ends the request ID of each write by a target. Stored data has it, so it never changes.
const targetMark = "-target"

func isMarked(requestID string) bool { return strings.HasSuffix(requestID, targetMark) }

// verdict says what a plan does to the last write of a key, if that may be a hotfix. JSON shows its text.
type verdict string

// Only revertsHotfix refuses a plan. The others get a warning.
const (
	noHotfix        verdict = ""
	revertsHotfix   verdict = "reverts"
	setsNewValue    verdict = "new_value"
	changesPassword verdict = "password"
	lacksHistory    verdict = "missing_history"
	precedesRestore verdict = "before_restore"
	precedesTargets verdict = "before_targets"

	revertsOtherAuthor verdict = "other_author"
)

// keyPast has the facts about one key that a plan changes.
type keyPast struct {
	writes     []keyWrite // the newest first
	isComplete bool       // the key did not exist before the oldest of them
	isPassword bool
	deletes    bool // the plan deletes the key

	isBack bool // the key now has the state from just before the write that the plan repeats
}

// keyWrite is one version of a key.
type keyWrite struct {
	wire.ValueMeta
	isPlanned bool // the plan gives the key this state
	hasFailed bool // the node knows that its rollout was undone
	isByOther bool // its author is not who applies the plan
}

// prefixPast has the facts about a prefix. The revision of an event is 0 if none is known.
type prefixPast struct {
	firstChange uint64
	firstMark   uint64
	restore     uint64

	pipeline author // see findPipeline
}

// judgeHotfix returns the verdict on a key, and the write that it is about. A plan reverts a hotfix if:
//
//  1. The key's last write is unmarked. A write that was undone or aborted is skipped, together with its undo.
//  2. That write is newer than the prefix's oldest mark.
//  3. The plan returns the key to a state that it has had since its last marked write, or to any kept state
//     if it has none. Absence is a state.
func judgeHotfix(k keyPast, prefix prefixPast) (verdict, keyWrite) {
	last, earlier, hasMark := k.splitAtLastWrite()
	switch {
	case last == nil && k.isComplete:
		return noHotfix, keyWrite{}
	case last == nil:
		return lacksHistory, k.writes[0]
	case isMarked(last.RequestID):
		return judgeMarked(k, last, prefix)
	}

	isCut := !hasMark && !k.isComplete
	wasAbsent := !hasMark && k.isComplete
	returns := slices.ContainsFunc(earlier, func(w keyWrite) bool { return w.isPlanned })
	if k.deletes && wasAbsent {
		returns = true
	}

	if prefix.firstMark == 0 || last.Revision < prefix.firstMark {
		// The write may be an ordinary deployment from before the target, or its marks may be forgotten.
		followsDeployment := last.Revision > prefix.firstChange
		switch {
		case returns && followsDeployment:
			return precedesTargets, *last
		case k.isPassword && followsDeployment: // its values are not read, so the plan may return to one
			return changesPassword, *last
		case isCut:
			return lacksHistory, *last
		}
		return noHotfix, keyWrite{}
	}
	switch {
	case last.Revision <= prefix.restore: // the restore may have taken the target's later writes away
		return precedesRestore, *last
	case k.isPassword:
		return changesPassword, *last
	case returns:
		return revertsHotfix, *last
	case isCut:
		return lacksHistory, *last
	}
	return setsNewValue, *last
}

// splitAtLastWrite returns the newest write that is neither undone nor an undo, or nil. If that is unmarked, earlier
// has the writes before it, down to the first marked one that was not undone. hasMark says that such a write is
// kept. earlier includes the undone writes, because the file may still have their values.
func (k keyPast) splitAtLastWrite() (last *keyWrite, earlier []keyWrite, hasMark bool) {
	writes := k.writes
	for beginsWithUndo(writes) {
		writes = writes[2:]
	}
	if len(writes) == 0 {
		return nil, nil, false
	}
	end := 0
	for end < len(writes) && !writes[end].isLastingMark() {
		if beginsWithUndo(writes[end:]) {
			end++
		}
		end++
	}
	return &writes[0], writes[1:min(end+1, len(writes))], end < len(writes)
}

// isLastingMark reports whether a target has made the write, and its rollout has not failed. An abort leaves no
// undo in a key that a hotfix has replaced.
func (w keyWrite) isLastingMark() bool { return isMarked(w.RequestID) && !w.hasFailed }

// versionBeforeHotfix returns the version that ends a hotfix, or 0 if that takes a delete. It is the one that the
// plan returns to, unless that has failed a rollout.
func (k keyPast) versionBeforeHotfix() uint64 {
	planned := k.plannedIndex()
	if planned < 0 || k.deletes {
		return 0
	}
	for _, w := range k.writes[planned:] {
		switch {
		case w.hasFailed:
		case w.Deleted:
			return 0
		default:
			return w.Version
		}
	}
	return 0
}

// plannedIndex returns the position of the write that the plan repeats, or -1.
func (k keyPast) plannedIndex() int {
	return slices.IndexFunc(k.writes, func(w keyWrite) bool { return w.isPlanned })
}

func beginsWithUndo(writes []keyWrite) bool {
	return len(writes) >= 2 && isUndoOf(writes[1], writes[0])
}

// isUndoOf reports whether next is the undo or the abort of the rollout that has written w. A manual rollback is
// neither, because it has a token of its own.
func isUndoOf(w, next keyWrite) bool {
	switch {
	case w.Token == 0 || !history.HasRollbackReason(next.Reason):
		return false
	case next.Token == w.Token || next.Holder == rollouts.AbortHolder:
		return true
	}
	// This is left for the abort of a run that has continued a stuck rollout. The node also believes a reason
	// that anybody can type.
	return w.hasFailed && !rollouts.HasUndoMark(next.Holder, next.Reason)
}
