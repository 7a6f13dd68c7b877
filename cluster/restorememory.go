package cluster

import (
	"fmt"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/memory"
	"github.com/fencekv/fencekv/snapshot"
)

// checkRestoreMemory refuses an image that a node with so many available bytes can't hold beside the
// running store and the staged file. A restore is in the log. So it would kill all nodes of that size
// together, and again at each start.
func checkRestoreMemory(running fsm.Counts, image snapshot.Info, available int64) error {
	size := func(c fsm.Counts) int64 { return c.Bytes + c.DeletedBytes + c.RequestBytes }
	need, have := size(running)+image.Bytes+size(image.Counts), memory.Usable(available)
	if available == 0 || need <= have {
		return nil
	}
	return &Error{Reason: LargeImage, Err: fmt.Errorf(
		"the store, the backup file and its contents need %d MiB together, and this node has memory for %d MiB. Give all nodes more memory, or restore into a new cluster",
		need>>20, have>>20)}
}

// isRestored reports whether the newest restore of s was this request.
func isRestored(s *fsm.State, requestID string) bool {
	_, by := s.Floor()
	return by != nil && by.Cause == fsm.CauseRestore && by.RequestID == requestID
}
