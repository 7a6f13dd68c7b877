package history

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a merge reverts a hotfix, or an ordinary one is refused. Stored data has these IDs and reasons.
func TestOriginOf(t *testing.T) {
	const undone = "rollback to revision 7: the rollout failed"
	for name, c := range map[string]struct {
		write wire.ValueMeta
		Circumstances
		want Origin
	}{
		"apply":                 {wire.ValueMeta{Token: 1, RequestID: "1-target"}, Circumstances{FollowsMark: true}, ByApplier},
		"import":                {wire.ValueMeta{Token: 1, RequestID: "1-target.12"}, Circumstances{FollowsMark: true}, ByApplier},
		"another's apply":       {wire.ValueMeta{Token: 1, RequestID: "1-target", Author: "kim"}, Circumstances{}, ByOther},
		"the pipeline's apply":  {wire.ValueMeta{Token: 1, RequestID: "1-target", Author: "ci"}, Circumstances{IsPipeline: true}, ByPipeline},
		"the pipeline's put":    {wire.ValueMeta{Token: 1, Author: "ci"}, Circumstances{IsPipeline: true, FollowsMark: true}, ByHand},
		"apply in our words":    {wire.ValueMeta{Token: 1, RequestID: "1-target", Reason: undone}, Circumstances{}, ByApplier},
		"undo":                  {wire.ValueMeta{RequestID: "1-abort-target", Reason: "rollback to revision 7: new words"}, Circumstances{}, ByUndo},
		"abort in our words":    {wire.ValueMeta{Token: 1, RequestID: "1-abort", Reason: undone}, Circumstances{}, ByHand},
		"rollback in our words": {wire.ValueMeta{Token: 1, RequestID: "1-revert", Reason: undone}, Circumstances{}, ByHand},
		"a script's undo":       {wire.ValueMeta{Token: 1, RequestID: "1-ownundo", Reason: "rollback to revision 7"}, Circumstances{}, ByUndo},
		"console":               {wire.ValueMeta{Token: 1, Holder: "console"}, Circumstances{IsBulk: true}, ByHand},
		"put":                   {wire.ValueMeta{Token: 1}, Circumstances{FollowsMark: true}, ByHand},
		"put before any mark":   {wire.ValueMeta{Token: 1}, Circumstances{HasKeyLock: true}, ByHand},
		"without a token":       {wire.ValueMeta{}, Circumstances{IsBulk: true}, ByHand},
		"unmarked rollback":     {wire.ValueMeta{Token: 1, Reason: "rollback to revision 7: slow"}, Circumstances{IsBulk: true}, ByHand},
		"rollback of a key":     {wire.ValueMeta{Token: 1, Reason: "rollback to v1: the rollout failed"}, Circumstances{}, ByHand},
		"import of 0.12.0":      {wire.ValueMeta{Token: 1, RequestID: "1.1"}, Circumstances{IsBulk: true}, ByApplier},
		"transaction":           {wire.ValueMeta{Token: 1}, Circumstances{IsBulk: true, FollowsMark: true}, ByHand},
		"urgent transaction":    {wire.ValueMeta{Token: 1, Now: true}, Circumstances{IsBulk: true}, ByHand},
		"one key with 0.11.0":   {wire.ValueMeta{Token: 1}, Circumstances{}, ProbablyByApplier},
	} {
		c.Applier = Author{Principal: wire.Anonymous}
		if got := OriginOf(&c.write, c.Circumstances); got != c.want {
			t.Errorf("%s: got origin %d, want %d", name, got, c.want)
		}
	}
}

// If this fails, an undo that an earlier release has written blocks merges.
func TestStoredUndosAreNoHotfixes(t *testing.T) {
	for _, why := range []string{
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
	} {
		undo := &wire.ValueMeta{Token: 2, Holder: "rollout abort", Reason: "rollback to revision 7: " + why}
		if OriginOf(undo, Circumstances{FollowsMark: true}) != ByUndo {
			t.Errorf("%q counts as a hotfix", why)
		}
	}
}

// If this fails, two people with one role take back each other's changes without a warning.
func TestAuthorIsThePerson(t *testing.T) {
	ann, bob := wire.Person{ID: "ann"}, wire.Person{ID: "bob"}
	if AuthorOf("oncall", ann) == AuthorOf("oncall", bob) {
		t.Error("two people count as one author")
	}
	if AuthorOf("oncall", ann) != AuthorOf(ann.ID, ann) {
		t.Error("a person's write and their whoami count as two authors")
	}
}
