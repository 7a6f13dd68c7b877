package plans

import (
	"testing"

	"github.com/fencekv/fencekv/configuration/history"
)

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
