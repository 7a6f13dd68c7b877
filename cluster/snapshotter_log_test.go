package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, the log fills the disk when a few large values are written again and again.
func TestLogOfLargeValuesStaysShort(t *testing.T) {
	const leastBacklog = 64 << 20
	log := raft.NewInmemStore()
	history := int64(1)
	n := startAlone(t, log, func(cfg *Config) {
		cfg.Settings, cfg.SnapshotInterval = SettingsChange{History: &history}, 5*time.Millisecond
	})
	defer n.Close(t.Context())
	nodetest.Await(t, "the node to lead", n.IsLeader)
	value := make([]byte, 256<<10)
	size := func() (bytes int) {
		first, _ := log.FirstIndex()
		last, _ := log.LastIndex()
		for i := first; i <= last; i++ {
			var entry raft.Log
			if log.GetLog(i, &entry) == nil {
				bytes += len(entry.Data)
			}
		}
		return bytes
	}
	written := 0
	for ; written < 6*leastBacklog; written += len(value) {
		c := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("r", written)}, &fsm.Put{Key: "k", Value: value})
		if d, err := n.Propose(t.Context(), time.Minute, c); err != nil || d.Outcome != fsm.OutcomeApplied {
			t.Fatalf("%+v, %v", d, err)
		}
	}
	// A snapshot is due at the latest after one and a half times the minimum backlog. One backlog
	// stays in the log behind it.
	nodetest.Await(t, "a short log", func() bool { return size() < 3*leastBacklog })
}
