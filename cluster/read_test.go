package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, reads can go back in time: a follower shows a write, and then a leader that applies it
// more slowly does not.
func TestReadIncludesCommitted(t *testing.T) {
	n := startAlone(t, raft.NewInmemStore(), func(*Config) {})
	defer n.Close(t.Context())
	nodetest.Await(t, "the node to lead", n.IsLeader)
	r := n.members.Running()

	n.store.State() // as after an earlier read
	n.store.Applying.Lock()
	before := r.LastIndex()
	r.Apply(fsm.Encode(&fsm.Command{Op: &fsm.Tick{}}), 0)
	nodetest.Await(t, "the commit", func() bool { return r.CommitIndex() > before })
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if state, err := n.Read(ctx); err == nil {
		t.Errorf("a read shows entry %d, although %d is committed", state.Index(), before+1)
	}
	n.store.Applying.Unlock()

	if err := r.Barrier(0).Error(); err != nil { // the last entry is no command
		t.Fatal(err)
	}
	if state, err := n.Read(t.Context()); err != nil || state.Index() <= before {
		t.Errorf("a later read does not show the entry: %v", err)
	}
}

// If this fails, one lost question stops all reads of a follower, or a slow leader is never heard.
func TestFollowerAsksAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), followLimit/2)
		defer cancel()
		next := time.Hour
		r := &reader{rtt: 10 * time.Millisecond, peers: roster.NewPeers(roster.NewMembership(&raftfix.Raft{}, ""), nodetest.CallerFunc(func(ctx context.Context, _ raft.ServerID) ([]byte, error) {
			select {
			case <-ctx.Done():
			case <-time.After(next):
			}
			next = 1500 * time.Millisecond
			return roster.EncodeNumber(7), ctx.Err()
		}), nil, nil, nil)}
		if index, err := r.askUntilAnswered(ctx, raft.Server{}, roster.MethodReadIndex); index != 7 {
			t.Errorf("index %d, %v, want 7", index, err)
		}
	})
}
