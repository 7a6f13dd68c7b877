package plans

import (
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// parsePast reads writes such as "target=1 put=2", the oldest first. They get the revisions 10, 20 and so on. The
// value - is a delete, and a leading "..." stands for forgotten writes.
func parsePast(writes, planned string) keyPast {
	writes, isCut := strings.CutPrefix(writes, "...")
	past := keyPast{isComplete: !isCut, deletes: planned == "-"}
	for i, text := range strings.Fields(writes) {
		how, value, _ := strings.Cut(text, "=")
		n := uint64(i + 1)
		w := keyWrite{ValueMeta: wire.ValueMeta{Version: n, Revision: 10 * n, Token: n + 1, RequestID: "1"}, isPlanned: value == planned}
		switch how {
		case "target":
			w.RequestID += targetMark
		case "other":
			w.RequestID += targetMark
			w.isByOther = true
		case "aborted": // after a hotfix had replaced it
			w.RequestID += targetMark
			w.hasFailed = true
		case "rollback":
			w.Reason = history.RollbackReason(1, rollouts.UndoReason) // as somebody may type it
			past.writes[i-1].hasFailed = true
		case "undo":
			w.Reason, w.Token = history.RollbackReason(1, rollouts.UndoReason), n
		case "abort":
			w.Reason, w.Token = history.RollbackReason(1, "slow"), n
		case "abort-stuck":
			w.Reason, w.Holder = history.RollbackReason(1, "slow"), rollouts.AbortHolder
		case "abort-continued":
			w.Reason = history.RollbackReason(1, "slow")
			past.writes[i-1].hasFailed = true
		case "put-in-job":
			w.Token = n
		}
		past.writes = append(past.writes, w)
	}
	slices.Reverse(past.writes)
	return past
}

// If this fails, a merge reverts a hotfix, or an ordinary one is refused or warned of.
func TestJudgeHotfix(t *testing.T) {
	marked := prefixPast{firstChange: 1, firstMark: 1}
	for _, c := range []struct {
		writes, planned string
		prefix          prefixPast
		isPassword      bool
		want            verdict
		revision        uint64
	}{
		{"", "1", marked, false, noHotfix, 0},
		{"target=1 target=2", "1", marked, false, noHotfix, 0},
		{"target=1 put=2 target=3", "1", marked, false, noHotfix, 0},
		{"target=1 put=2", "1", marked, false, revertsHotfix, 20},
		{"target=1 put-in-job=2", "1", marked, false, revertsHotfix, 20},
		{"target=1 put=2 put=3", "1", marked, false, revertsHotfix, 30},
		{"target=1 put=2 put=3", "2", marked, false, revertsHotfix, 30},
		{"target=1 target=2 rollback=1", "2", marked, false, revertsHotfix, 30},
		{"target=1 put=2", "3", marked, false, setsNewValue, 20},
		{"target=1 target=2 put=3", "1", marked, false, setsNewValue, 30},
		{"put=1 put=2", "1", marked, false, revertsHotfix, 20},

		// Absence is a state.
		{"put=1", "-", marked, false, revertsHotfix, 10},
		{"target=1 put=-", "1", marked, false, revertsHotfix, 20},
		{"target=1 target=- put=2", "-", marked, false, revertsHotfix, 30},
		{"target=1 put=2", "-", marked, false, setsNewValue, 20},

		// Undone writes hide no hotfix, and are none.
		{"target=1 target=2 undo=1", "2", marked, false, noHotfix, 0},
		{"target=1 target=2 abort=1", "2", marked, false, noHotfix, 0},
		{"target=1 target=2 abort-stuck=1", "2", marked, false, noHotfix, 0},
		{"target=1 target=2 abort-continued=1", "2", marked, false, noHotfix, 0},
		{"target=1 undo=-", "1", marked, false, noHotfix, 0},
		{"target=1 put=2 undo=1", "2", marked, false, noHotfix, 0},
		{"target=1 put=2 target=1 undo=2 target=1 abort=2", "1", marked, false, revertsHotfix, 20},
		{"target=1 put=2 target=3 undo=2", "3", marked, false, setsNewValue, 20},
		{"target=1 target=2 undo=1 put=3", "2", marked, false, revertsHotfix, 40},
		{"target=1 put=2 target=3 undo=2 put=4", "1", marked, false, revertsHotfix, 50},
		{"target=1 undo=- put=2", "-", marked, false, revertsHotfix, 30},
		{"target=1 aborted=2 put=3", "1", marked, false, revertsHotfix, 30},
		{"target=1 aborted=2 put=3", "2", marked, false, revertsHotfix, 30},
		{"aborted=1 put=2", "-", marked, false, revertsHotfix, 20},

		// Another author has applied the target.
		{"target=1 other=2", "1", marked, false, revertsOtherAuthor, 20},
		{"target=1 other=2 other=3", "1", marked, false, revertsOtherAuthor, 30},
		{"target=1 other=2 target=1 undo=2", "1", marked, false, revertsOtherAuthor, 20},
		{"target=1 other=2 undo=1", "2", marked, false, noHotfix, 0},
		{"target=1 other=2", "3", marked, false, noHotfix, 0},
		{"target=1 other=2", "-", marked, false, noHotfix, 0},
		{"target=1 target=2 other=3", "1", marked, false, noHotfix, 0},
		{"other=1", "-", marked, false, revertsOtherAuthor, 10},
		{"other=1", "-", prefixPast{firstChange: 10}, false, noHotfix, 0},
		{"target=1 other=2", "unread", marked, true, changesPassword, 20},

		// The limits.
		{"target=1 put=2", "1", marked, true, changesPassword, 20},
		{"target=1 target=2", "1", marked, true, noHotfix, 0},
		{"put=1 put=2", "unread", prefixPast{firstChange: 10}, true, changesPassword, 20},
		{"put=1 put=2", "unread", prefixPast{firstChange: 10, firstMark: 25}, true, changesPassword, 20},
		{"put=1", "unread", prefixPast{firstChange: 10}, true, noHotfix, 0},
		{"... put=2 put=3", "1", marked, false, lacksHistory, 20},
		{"... put=2 put=3", "-", marked, false, lacksHistory, 20},
		{"... put=2 put=3", "2", marked, false, revertsHotfix, 20},
		{"... target=1 put=2", "3", marked, false, setsNewValue, 20},
		{"... target=1 undo=2", "1", marked, false, lacksHistory, 20},
		{"... put=2", "1", prefixPast{firstChange: 10}, false, lacksHistory, 10},
		{"target=1 put=2", "1", prefixPast{firstMark: 10, restore: 25}, false, precedesRestore, 20},
		{"target=1 put=2", "1", prefixPast{firstMark: 10, restore: 15}, false, revertsHotfix, 20},
		{"put=1 put=2", "1", prefixPast{firstChange: 10}, false, precedesTargets, 20},
		{"put=1 put=2", "1", prefixPast{firstChange: 10, firstMark: 25}, false, precedesTargets, 20},
		{"put=1 put=2", "3", prefixPast{firstChange: 10, firstMark: 25}, false, noHotfix, 0},
		{"put=1", "-", prefixPast{firstChange: 10, firstMark: 25}, false, noHotfix, 0},
	} {
		past := parsePast(c.writes, c.planned)
		past.isPassword = c.isPassword
		if got, write := judgeHotfix(past, c.prefix); got != c.want || write.Revision != c.revision {
			t.Errorf("%q and then %s, with %+v: got %q of revision %d, want %q of %d", c.writes, c.planned, c.prefix, got, write.Revision, c.want, c.revision)
		}
	}
}

// If this fails, two people with one role take back each other's changes without a warning.
func TestAuthorIsThePerson(t *testing.T) {
	ann, bob := wire.Person{ID: "ann"}, wire.Person{ID: "bob"}
	if authorOf("oncall", ann) == authorOf("oncall", bob) {
		t.Error("two people count as one author")
	}
	if authorOf("oncall", ann) != authorOf(ann.ID, ann) {
		t.Error("a person's write and their whoami count as two authors")
	}
}

// If this fails, the advice to end a hotfix brings back a value that has failed a rollout.
func TestVersionBeforeHotfix(t *testing.T) {
	for writes, want := range map[string]uint64{"target=1 target=2 put=3": 2, "target=1 aborted=2 put=3": 1, "aborted=2 put=3": 0} {
		if got := parsePast(writes, "2").versionBeforeHotfix(); got != want {
			t.Errorf("%q: got version %d, want %d", writes, got, want)
		}
	}
}
