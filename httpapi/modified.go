package httpapi

import (
	"net/http"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// roundUpAfter is the age of a value at which its Last-Modified moves to the next second.
const roundUpAfter = time.Minute

// lastModified returns when v was written, or restored from a backup, as an HTTP date.
//
// The time is rounded down while v is new, and up afterwards. So the date changes once more after
// the last write, and a poller that has missed that write reads the key again. DESIGN.md says why.
func lastModified(state *fsm.State, v *fsm.Value, now time.Time) string {
	at := time.UnixMilli(v.WallMs)
	if _, restore := state.Floor(); restore != nil && v.Revision <= restore.Revision {
		at = time.UnixMilli(restore.WallMs)
	}
	if now.Sub(at) >= roundUpAfter {
		at = at.Add(time.Second)
	}
	return at.UTC().Format(http.TimeFormat)
}
