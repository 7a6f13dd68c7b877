package cluster

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// hangingLog hangs when it stores the first group of entries, and then fails.
type hangingLog struct {
	*raft.InmemStore
	asked, release chan struct{}
}

func (l *hangingLog) StoreLogs([]*raft.Log) error {
	close(l.asked)
	<-l.release
	return errors.New("no disk")
}

// If this fails, a node hangs when it stops. Raft can shut down by itself and never answer the
// Barrier of a new leader.
func TestNodeEndsWithoutAnswerToBarrier(t *testing.T) {
	log := &hangingLog{InmemStore: raft.NewInmemStore(), asked: make(chan struct{}), release: make(chan struct{})}
	n := startAlone(t, log, func(*Config) {})
	<-log.asked // Raft leads and writes the first entry of its term
	stacks := make([]byte, 1<<20)
	nodetest.Await(t, "the Barrier", func() bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*leader).begin.func1("))
	})
	stopped := n.members.Running().Shutdown()
	close(log.release)
	if err := stopped.Error(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-n.Done():
	case <-time.After(time.Minute):
		t.Fatal("the node continues without Raft")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		t.Errorf("close: %v", err)
	}
}
