package cluster_test

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a dead member floods the leader's log, or the log doesn't say when it is back.
func TestDeadMemberIsLoggedOnce(t *testing.T) {
	type line struct {
		level   hclog.Level
		message string
	}
	var mu sync.Mutex // guards lines
	lines := map[line]int{}
	count := func(level hclog.Level, message string) int {
		mu.Lock()
		defer mu.Unlock()
		return lines[line{level, message}]
	}
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Exclude: func(level hclog.Level, message string, _ ...any) bool {
		mu.Lock()
		defer mu.Unlock()
		lines[line{level, message}]++
		return true
	}})
	c := newTCPClusterWith(t, func(o *cluster.Config) { o.RTT, o.Logger = 30*time.Millisecond, log }, "n1", "n2", "n3")
	c.put("1", "k", "v")
	leader := c.leader()
	follower := map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[leader.Status().Name]
	c.stop(follower)

	const ofRaft = "failed to heartbeat to"
	nodetest.Await(t, "retries that only a debug log shows", func() bool {
		return count(hclog.Debug, ofRaft) >= 3 && count(hclog.Debug, trouble.Member.Message) >= 3
	})
	if count(hclog.Error, ofRaft) == 0 || count(hclog.Warn, trouble.Member.Message) == 0 {
		t.Error("the log doesn't say that a member is down")
	}
	if got := leader.Troubles().Current(); len(got) != 1 || got[0].Kind != trouble.Member || got[0].Detail != follower {
		t.Errorf("the leader's troubles are %v, want only member %s", got, follower)
	}
	c.start(follower)
	nodetest.Await(t, "the end of the trouble", func() bool {
		return count(hclog.Info, "ended: "+trouble.Member.Message) > 0 && len(leader.Troubles().Current()) == 0
	})
}
