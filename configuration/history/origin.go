package history

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// A mark ends the request ID of a write, and says what the write is. Stored data has these, so they never change.
const (
	PlanMark       = "-target"           // apply and import
	UndoMark       = "-abort" + PlanMark // a rollout's own decision to take its change back
	AbortMark      = "-abort"            // an abort that somebody has asked for
	RollbackMark   = "-revert"           // the rollback of a tree
	ScriptUndoMark = "-ownundo"          // likewise, if it only takes back what its caller has written under the same lock
)

// HasMark reports whether a request ID ends in a mark. A write in a batch has its line number after that.
func HasMark(requestID, mark string) bool {
	requestID, _, _ = strings.CutLast(requestID, ".")
	return strings.HasSuffix(requestID, mark)
}

// Origin says how a write was made, as seen by whoever applies a plan.
type Origin int

// The origins.
const (
	ByHand            Origin = iota // such as a put, a rollback or an abort
	ByUndo                          // a rollout or a script has taken back the write before it
	ByApplier                       // an earlier apply or import of the same author
	ByOther                         // somebody else's apply or import
	ByPipeline                      // likewise, but that is their job
	ProbablyByApplier               // an apply of 0.11.0, or else a put of the same author
)

// Author is a person, whatever their role, or else a principal.
type Author struct{ Person, Principal string }

// AuthorOf returns the author of a write, or a caller.
func AuthorOf(principal string, person wire.Person) Author {
	if person.ID != "" {
		return Author{Person: person.ID}
	}
	return Author{Principal: cmp.Or(principal, wire.Anonymous)}
}

// Circumstances has what OriginOf can't see in the write itself.
type Circumstances struct {
	Applier    Author
	IsPipeline bool // the write's author usually deploys the prefix

	// These only matter for a write without a mark.
	IsBulk      bool // it was part of a change of several keys, or of a change in parts
	FollowsMark bool // an earlier write under the prefix has PlanMark
	HasKeyLock  bool // its token is from the lock of its own key, which no plan takes
}

// OriginOf returns the origin of a write. One without a mark is by hand, unless it looks like what a release has
// written before it had that mark.
func OriginOf(w *wire.ValueMeta, c Circumstances) Origin {
	rollback, _ := ParseReason(w.Reason)
	_, why, _ := strings.Cut(w.Reason, ": ")
	isApplier := AuthorOf(w.Author, w.Person) == c.Applier
	switch {
	case HasMark(w.RequestID, UndoMark), HasMark(w.RequestID, ScriptUndoMark):
		return ByUndo
	case HasMark(w.RequestID, PlanMark):
	case HasMark(w.RequestID, AbortMark), HasMark(w.RequestID, RollbackMark), w.Holder == consoleHolder:
		return ByHand
	case rollback == ToRevision && slices.Contains(unmarkedUndos, why):
		return ByUndo
	case rollback != NoRollback, w.Token == 0, w.Now: // every plan has a token, and none is urgent
		return ByHand
	case c.FollowsMark:
		return ByHand
	case c.IsBulk: // an import of 0.12.0, or an apply of 0.11.0
	case c.HasKeyLock:
		return ByHand
	case isApplier:
		return ProbablyByApplier
	}
	switch {
	case isApplier:
		return ByApplier
	case c.IsPipeline:
		return ByPipeline
	}
	return ByOther
}

// consoleHolder holds the locks that the console takes for an edit.
const consoleHolder = "console"

// unmarkedUndos has the reasons of the undos that releases up to 0.12.0 have written without UndoMark.
var unmarkedUndos = []string{
	"the rollout failed",
	"a new change has taken it over",
	"its pipeline was stopped, or its check has failed",
	"its pipeline has lost the lock",
	"a consumer has failed with the change",
	"a consumer has failed some health checks with the change",
	"a stage can't succeed",
	"the consumers that had the change have stopped",
	"no process of a service has stayed up for the bake",
	"the consumers have made no progress within the timeout",
}
