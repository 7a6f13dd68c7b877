package plans

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// targetMark ends the request ID of each write by apply. Stored data has it, so it never changes.
const targetMark = "-target"

func isMarked(requestID string) bool { return strings.HasSuffix(requestID, targetMark) }

// verdict says what a plan does to the last write of a key, if that may be a hotfix. JSON shows its text.
type verdict string

// These refuse a plan.
const (
	revertsHotfix     verdict = "reverts"
	mayRevertPassword verdict = "unknown_password"
)

// These get a warning, except for the first.
const (
	noHotfix           verdict = ""
	setsNewValue       verdict = "new_value"
	changesPassword    verdict = "password"
	lacksHistory       verdict = "missing_history"
	revertsOtherAuthor verdict = "other_author"
)

func (v verdict) refuses() bool { return v == revertsHotfix || v == mayRevertPassword }

// keyPast has the facts about one key that a plan changes.
type keyPast struct {
	writes     []keyWrite // the newest first
	isComplete bool       // the key did not exist before the oldest of them
	isPassword bool
	deletes    bool // the plan deletes the key
	isAbsent   bool // now

	// isLeftToApply says that keyWrite.isPlanned and isCurrent are unknown, because the caller may not compare passwords.
	isLeftToApply bool
}

// keyWrite is one version of a key.
type keyWrite struct {
	wire.ValueMeta
	origin    origin
	isPlanned bool // the plan gives the key this state
	isCurrent bool // the key has this state now
	hasFailed bool // the node knows that its rollout was undone or aborted
}

// prefixPast has the facts about a prefix. The revision of an event is 0 if none is known.
type prefixPast struct {
	firstChange uint64
	firstFenced uint64 // every plan has a token, so none was applied before this
	firstMark   uint64
}

// judgeHotfix returns the verdict on a key, and the write that it is about. A plan reverts a hotfix if:
//
//  1. The key's last write is no deployment. See lastWrite for those that don't count.
//  2. The plan returns the key to a state that it has had since its last deployment, or to any kept state if it has
//     none. Absence is a state. For a password, every kept value counts, because any of them may have leaked.
//
// Without the whole past of a password, nobody can tell that the plan has a new one.
func judgeHotfix(k keyPast, prefix prefixPast) (verdict, keyWrite) {
	at := k.lastWrite()
	switch {
	case at == len(k.writes) && k.isComplete:
		return noHotfix, keyWrite{}
	case at == len(k.writes):
		return lacksHistory, k.writes[0]
	}
	last := k.writes[at]
	switch last.origin {
	case byApplier, probablyByApplier:
		return k.judgeRotation()
	case byPipeline:
		return k.judgePipeline(at, prefix)
	}

	earlier, hasDeployment := k.since(at, keyWrite.isDeployment)
	setsPassword := k.isPassword && !k.deletes
	if setsPassword {
		earlier = k.writes[at+1:]
	}
	// To delete keys is routine, unless somebody has added them beside the files.
	isAddedLater := prefix.firstFenced != 0 && last.Revision > prefix.firstFenced
	takesBackAdd := k.deletes && !hasDeployment && k.isComplete && isAddedLater
	returns := takesBackAdd || hasPlanned(earlier)
	switch {
	case returns:
		return revertsHotfix, last
	case setsPassword && !k.isComplete:
		return mayRevertPassword, last
	case k.isLeftToApply:
		return changesPassword, last
	case !hasDeployment && !k.isComplete:
		return lacksHistory, last
	case last.origin == byOther, !isAddedLater:
		return noHotfix, keyWrite{}
	}
	return setsNewValue, last
}

// mayHaveRotation reports whether the plan sets a password that somebody else has written before.
func (k keyPast) mayHaveRotation() bool {
	return k.isPassword && !k.deletes && slices.ContainsFunc(k.writes, keyWrite.isForeign)
}

// judgeRotation is judgeHotfix for a last write of the applier. A password that somebody else has replaced may have
// leaked, however many deployments have followed.
func (k keyPast) judgeRotation() (verdict, keyWrite) {
	planned := slices.IndexFunc(k.writes, func(w keyWrite) bool { return w.isPlanned })
	if planned < 1 || !k.mayHaveRotation() || k.writes[planned].isCurrent {
		return noHotfix, keyWrite{}
	}
	if next := k.writes[planned-1]; next.isForeign() && !beginsWithUndo(k.writes[planned-1:]) {
		return revertsHotfix, next
	}
	return noHotfix, keyWrite{}
}

// judgePipeline is judgeHotfix for a last write of the usual pipeline. Whoever takes that back may be correcting it,
// or may have an old checkout.
func (k keyPast) judgePipeline(at int, prefix prefixPast) (verdict, keyWrite) {
	last := k.writes[at]
	if k.isPassword && !k.deletes && hasPlanned(k.writes[at+1:]) { // it may have leaked
		return revertsHotfix, last
	}
	earlier, hasOwn := k.since(at, keyWrite.isOwn)
	takesBackAdd := k.deletes && !hasOwn && k.isComplete && last.Revision > prefix.firstChange
	if takesBackAdd || hasPlanned(earlier) {
		return revertsOtherAuthor, last
	}
	return noHotfix, keyWrite{}
}

func hasPlanned(writes []keyWrite) bool {
	return slices.ContainsFunc(writes, func(w keyWrite) bool { return w.isPlanned })
}

// lastWrite returns the position of the newest write that counts, or len(k.writes). These don't:
//
//   - a write that was undone, and its undo
//   - edits by hand that their author has taken back
func (k keyPast) lastWrite() int {
	at := 0
	for at < len(k.writes) {
		next := k.skipRetracted(at)
		if beginsWithUndo(k.writes[at:]) {
			next = at + 2
		}
		if next == at {
			break
		}
		at = next
	}
	return at
}

// skipRetracted looks at the edits that one author has made in a row, up to the write at a position. If they have
// led back to an earlier state, it returns the position of the write that had it. Otherwise it returns at.
func (k keyPast) skipRetracted(at int) int {
	found, editor := at, k.writes[at].author()
	for i := at; k.writes[i].isEditBy(editor); i++ {
		if i+1 == len(k.writes) {
			if k.isComplete && k.isAbsent {
				return i + 1
			}
			break
		}
		if i > at && k.writes[i+1].isCurrent {
			found = i + 1
		}
	}
	return found
}

// since returns the writes before a position, down to the first for which isEnd is true, unless that has failed its
// rollout. It includes the undone writes, because the files may still have their values.
func (k keyPast) since(at int, isEnd func(keyWrite) bool) (earlier []keyWrite, hasEnd bool) {
	for i := at + 1; i < len(k.writes); i++ {
		if beginsWithUndo(k.writes[i:]) {
			i++
		} else if w := k.writes[i]; isEnd(w) && !w.hasFailed { // an abort leaves no undo in a key that a hotfix has replaced
			return k.writes[at+1 : i+1], true
		}
	}
	return k.writes[at+1:], false
}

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

// plannedIndex returns the position of the write from before the hotfix that the plan repeats, or -1.
func (k keyPast) plannedIndex() int {
	for i := k.lastWrite() + 1; i < len(k.writes); i++ {
		if k.writes[i].isPlanned {
			return i
		}
	}
	return -1
}
