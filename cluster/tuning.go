package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// tuning changes Raft's settings while it runs. Raft only replaces all of them at once, so two
// changes at the same time would undo each other.
type tuning struct {
	members *membership
	log     hclog.Logger

	mu sync.Mutex
}

// change applies the edits one by one, with no other change in between.
func (t *tuning) change(edits ...func(*raft.ReloadableConfig)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.members.raft.Load()
	for _, edit := range edits {
		settings := r.ReloadableConfig()
		edit(&settings)
		if err := r.ReloadConfig(settings); err != nil {
			t.log.Error("change raft's settings", "error", err)
		}
	}
}

// setTimeouts sets how long a follower waits for the leader, and a candidate for votes.
func (t *tuning) setTimeouts(d time.Duration) {
	t.change(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout, c.ElectionTimeout = d, d })
}

// checkLeaderNow makes a follower check at once whether it has heard from a leader. It does that
// whenever its timeout gets shorter.
func (t *tuning) checkLeaderNow() {
	t.change(
		func(c *raft.ReloadableConfig) { c.HeartbeatTimeout-- },
		func(c *raft.ReloadableConfig) { c.HeartbeatTimeout++ },
	)
}
