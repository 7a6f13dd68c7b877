package problem

import (
	"fmt"

	"github.com/fencekv/fencekv/fsm"
)

// fenceLifetime says when the store forgets a fence, because no request can delete one.
const fenceLifetime = "Each name that was locked has a fence, which stays for 10 minutes after a release, for a day after an expiry or revoke, and while a key exists under it"

// fullStoreReason names the largest part of the store, and says how to shrink that. It gives no sizes, because the
// caller may lack the right to see them. The command line shows the last sentence on its own line, so that is the advice.
func fullStoreReason(d *fsm.Decision, sizes fsm.Sizes) string {
	limit := fmt.Sprintf("Its size is limited to %d bytes. ", d.Bound)
	if d.Op == fsm.KindStage || d.Op == fsm.KindRestore { // it would replace all contents
		return "the backup is too large for the store. " + limit + "Raise --max-size"
	}
	full := "the store is full. " + limit
	switch largest := max(sizes.Keys, sizes.Retained, sizes.Fences, sizes.Waiters); {
	case largest < d.Bound/8: // so the store is less than half full
		return "the store has no space for this request. " + limit + "Store less, or raise --max-size"
	case largest == sizes.Fences:
		return full + "Fences take the most space, and fencekv locks ls --all lists them. " + fenceLifetime +
			". Lock fewer new names and give their prefix a quota, or raise --max-size"
	case largest == sizes.Retained:
		return full + "Retained values take the most space, and fencekv policy ls shows where. Shorten a retention, or raise --max-size"
	case largest == sizes.Waiters:
		return full + "Waiters for locks take the most space, and fencekv locks ls shows where. Shorten the queues, or raise --max-size"
	}
	return full + "Keys take the most space. Under a retention, deleting frees nothing until you shorten it. Delete keys, or raise --max-size"
}
