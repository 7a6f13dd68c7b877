package plans

import (
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// parsePast reads writes such as "target=1 put=2", the oldest first. They get the revisions 10, 20 and so on. The
// value - is a delete, and a leading "..." stands for forgotten writes.
func parsePast(writes, planned string) keyPast {
	writes, isCut := strings.CutPrefix(writes, "...")
	_, current, _ := strings.Cut(writes[strings.LastIndex(writes, " ")+1:], "=")
	past := keyPast{isComplete: !isCut, deletes: planned == "-", isAbsent: current == "-"}
	for i, text := range strings.Fields(writes) {
		how, value, _ := strings.Cut(text, "=")
		n := uint64(i + 1)
		w := keyWrite{ValueMeta: wire.ValueMeta{Version: n, Revision: 10 * n}}
		w.isPlanned, w.isCurrent = value == planned, value == current
		switch how {
		case "target":
			w.origin = history.ByApplier
		case "other":
			w.origin = history.ByOther
		case "pipeline":
			w.origin = history.ByPipeline
		case "aborted": // after a hotfix had replaced it
			w.origin, w.hasFailed = history.ByApplier, true
		case "colleague":
			w.Author = "colleague"
		case "rollback", "abort":
			w.Reason, past.writes[i-1].hasFailed = history.RollbackReason(1, ""), true
		case "undo":
			w.Reason, past.writes[i-1].hasFailed, w.origin = history.RollbackReason(1, ""), true, history.ByUndo
		}
		past.writes = append(past.writes, w)
	}
	slices.Reverse(past.writes)
	return past
}

// If this fails, a merge reverts a hotfix, or an ordinary one is refused or warned of.
func TestJudgeHotfix(t *testing.T) {
	marked, byHandOnly := prefixPast{firstChange: 1, firstFenced: 1, firstMark: 1}, prefixPast{firstChange: 1}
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
		{"target=1 undo=-", "1", marked, false, noHotfix, 0},
		{"target=1 put=2 undo=1", "2", marked, false, noHotfix, 0},
		{"target=1 put=2 target=1 undo=2 target=1 undo=2", "1", marked, false, revertsHotfix, 20},
		{"target=1 put=2 target=3 undo=2", "3", marked, false, setsNewValue, 20},
		{"target=1 target=2 undo=1 put=3", "2", marked, false, revertsHotfix, 40},
		{"target=1 put=2 target=3 undo=2 put=4", "1", marked, false, revertsHotfix, 50},
		{"target=1 undo=- put=2", "-", marked, false, revertsHotfix, 30},
		{"target=1 aborted=2 put=3", "1", marked, false, revertsHotfix, 30},
		{"target=1 aborted=2 put=3", "2", marked, false, revertsHotfix, 30},
		{"aborted=1 put=2", "-", marked, false, revertsHotfix, 20},

		// An abort that somebody has asked for is a hotfix.
		{"target=1 target=2 abort=1", "2", marked, false, revertsHotfix, 30},
		{"target=1 abort=-", "1", marked, false, revertsHotfix, 20},
		{"target=1 target=- abort=1", "-", marked, false, revertsHotfix, 30},
		{"target=1 target=2 abort=1", "3", marked, false, setsNewValue, 30},
		{"target=1 target=2 abort=1 put=3 put=1", "2", marked, false, revertsHotfix, 30},

		// An edit that its author has taken back is none.
		{"target=1 put=2 put=1", "2", marked, false, noHotfix, 0},
		{"target=1 put=2 put=3 put=1 colleague=4 colleague=1", "3", marked, false, noHotfix, 0},
		{"target=1 put=- put=1", "-", marked, false, noHotfix, 0},
		{"put=1 put=-", "1", marked, false, noHotfix, 0},
		{"target=1 put=2 put=3 put=2", "1", marked, false, revertsHotfix, 20},
		{"target=1 colleague=2 put=1", "2", marked, false, revertsHotfix, 30},

		// Another author has applied the files.
		{"target=1 other=2", "1", marked, false, revertsHotfix, 20},
		{"target=1 other=2 other=3", "1", marked, false, revertsHotfix, 30},
		{"target=1 other=2 put=3", "1", marked, false, revertsHotfix, 30},
		{"target=1 other=2 target=1 undo=2", "1", marked, false, revertsHotfix, 20},
		{"target=1 other=2 undo=1", "2", marked, false, noHotfix, 0},
		{"target=1 other=2", "3", marked, false, noHotfix, 0},
		{"target=1 other=2", "-", marked, false, noHotfix, 0},
		{"target=1 target=2 other=3", "1", marked, false, noHotfix, 0},
		{"other=1", "-", marked, false, revertsHotfix, 10},
		{"other=1", "-", prefixPast{firstChange: 10, firstFenced: 10}, false, noHotfix, 0},
		{"pipeline=1 pipeline=2", "1", marked, false, revertsOtherAuthor, 20},
		{"pipeline=1 pipeline=2", "3", marked, false, noHotfix, 0},
		{"pipeline=1 put=2", "1", marked, false, revertsHotfix, 20},

		// Passwords.
		{"target=1 put=2", "1", marked, true, revertsHotfix, 20},
		{"target=1 target=2 put=3", "1", marked, true, revertsHotfix, 30},
		{"target=1 other=2", "1", marked, true, revertsHotfix, 20},
		{"target=1 put=2", "3", marked, true, setsNewValue, 20},
		{"target=1 target=2", "1", marked, true, noHotfix, 0},
		{"... put=2", "3", marked, true, mayRevertPassword, 10},
		{"... other=2", "3", marked, true, mayRevertPassword, 10},
		{"... target=2", "3", marked, true, noHotfix, 0},
		{"put=1", "2", byHandOnly, true, noHotfix, 0},

		// Before the first plan.
		{"put=1 put=2", "1", byHandOnly, false, revertsHotfix, 20},
		{"put=1 put=2", "3", byHandOnly, false, noHotfix, 0},
		{"put=1", "-", byHandOnly, false, noHotfix, 0},

		// The limits.
		{"... put=2 put=3", "1", marked, false, mayRevertHotfix, 20},
		{"... put=2 put=3", "-", marked, false, mayRevertHotfix, 20},
		{"... put=2 target=3 undo=2", "1", marked, false, mayRevertHotfix, 10},
		{"... other=2 other=3", "1", marked, false, lacksHistory, 20},
		{"... target=2 target=3", "1", marked, false, noHotfix, 0},
		{"... put=2 put=3", "2", marked, false, revertsHotfix, 20},
		{"... target=1 put=2", "3", marked, false, setsNewValue, 20},
		{"... target=1 undo=2", "1", marked, false, lacksHistory, 20},
	} {
		past := parsePast(c.writes, c.planned)
		past.setsPassword = c.isPassword
		if got, write := judgeHotfix(past, c.prefix); got != c.want || write.Revision != c.revision {
			t.Errorf("%q and then %s, with %+v: got %q of revision %d, want %q of %d", c.writes, c.planned, c.prefix, got, write.Revision, c.want, c.revision)
		}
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

// If this fails, a refusal blames a good commit, or advises a command that brings a bad value back.
func TestIsRolledBack(t *testing.T) {
	for reason, want := range map[string]bool{
		"rollback to v1":                           true,
		"rollback to v1: outage":                   true,
		history.RollbackReason(19, "outage"):       true,
		history.RevertReason([]uint64{20}, ""):     true,
		history.RevertReason([]uint64{40, 20}, ""): true,

		"rollback to v3":                       false,
		history.RollbackReason(30, ""):         false,
		history.RevertReason([]uint64{40}, ""): false,
		"rollback to v1.9 of the image":        false,
		"rollback to v1 of the API":            false,
	} {
		past := parsePast("target=1 target=2 put=3 put=4 put=5", "2") // the plan repeats v2, of revision 20
		past.writes[0].Reason = reason
		if got := past.isRolledBack(prefixPast{}); got != want {
			t.Errorf("%q: got %v, want %v", reason, got, want)
		}
	}
}
