package rollouts

import (
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
)

const whyNoWayBack = "each key needs its own command, which the status of its prefix shows"

// AdviseReleased replaces the advice of each cause that is about a failed canary. A comparison of reports can only
// guess which values have worked, and the canary's record knows it.
func AdviseReleased(causes []wire.Cause, canaries []wire.Canary) {
	for i := range causes {
		c := &causes[i]
		failed := slices.DeleteFunc(slices.Clone(canaries), func(canary wire.Canary) bool {
			return !canary.HasFailed() || len(canary.Keys) == 0 || !c.IsAbout(canary)
		})
		if len(failed) == 0 || c.Rollout != nil || c.Hidden {
			continue
		}
		if c.Undo, c.NoUndo = wire.UndoOf(failed...), ""; c.Undo == nil {
			c.NoUndo = cmp.Or(failed[0].NoUndo, whyNoWayBack)
		}
	}
}
