package raftfix

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/storage"
)

// questionEvery is the time between two questions to Raft's main loop.
const questionEvery = time.Second

// watchMainLoop asks Raft's main loop a question now and then, so that the watchdog notices if the
// loop hangs. It runs until Raft or the node stops.
//
// The main loop appends entries, counts votes and commits. It does not send the heartbeats, so
// the others would follow a leader whose main loop hangs. The loop may be slow for good reasons: a
// slow disk, a long log to apply, a snapshot that arrives over a slow link. The watchdog watches
// these too, and while one of them is under way, it does not count the time of the loop.
func watchMainLoop(r *raft.Raft, watch *storage.Watchdog, life *lifetime.Lifetime) {
	for {
		answered := watch.Begin(storage.MainLoop)
		// Raft refuses an empty configuration at once, in every state, without a side effect,
		// and in its main loop. VerifyLeader would wait for the followers. Stats and
		// GetConfiguration do not pass through the loop.
		_ = r.BootstrapCluster(raft.Configuration{}).Error()
		answered.End()
		if !life.PauseAbout(questionEvery) {
			return
		}
	}
}
