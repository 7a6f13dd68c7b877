package cluster_test

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
)

// stuckLog hangs once armed is set and Raft's main loop logs the beginning of a transfer.
type stuckLog struct {
	armed   atomic.Bool
	stuck   chan struct{} // closed at that line
	release chan struct{}
	once    sync.Once
}

func (l *stuckLog) Write(line []byte) (int, error) {
	if l.armed.Load() && bytes.Contains(line, []byte("starting leadership transfer")) {
		l.once.Do(func() { close(l.stuck) })
		<-l.release // under the logger's lock, so that everybody else who logs waits too
	}
	return len(line), nil
}

// If this fails, a leader whose main loop hangs stops all writes. It must give up its leadership
// before it logs the reason, because logging may hang as well.
func TestLeaderWithStuckMainLoop(t *testing.T) {
	c := &tcpCluster{t: t, nodes: map[string]*tcpNode{}}
	t.Cleanup(c.close)
	release := make(chan struct{})
	t.Cleanup(func() { close(release) })
	logs := map[string]*stuckLog{}
	for _, name := range []string{"n1", "n2", "n3"} {
		logs[name] = &stuckLog{stuck: make(chan struct{}), release: release}
		c.add(name, func(o *cluster.Config) {
			o.Expect = map[string]string{"n1": "n1", "n2": "n2", "n3": "n3"}
			o.Logger = hclog.New(&hclog.LoggerOptions{Output: logs[name], Level: hclog.Debug})
		})
	}
	for name := range c.nodes {
		c.start(name)
	}
	c.put("1", "k", "a")
	leader := c.leader()
	name := leader.Status().Name
	follower := map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[name]
	logs[name].armed.Store(true)
	go leader.ForceTransfer(follower)
	<-logs[name].stuck
	<-leader.Done()
	if leader.Err() == nil {
		t.Error("the leader left without a reason")
	}
	c.put("2", "k", "b")
}
