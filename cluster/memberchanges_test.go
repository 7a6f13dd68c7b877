package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// slowChangeLog calls syncing, if it is set, while it stores the next configuration. That sync is slow.
type slowChangeLog struct {
	raft.LogStore
	syncing atomic.Pointer[context.CancelFunc]
}

func (l *slowChangeLog) StoreLogs(entries []*raft.Log) error {
	if entries[0].Type == raft.LogConfiguration {
		if syncing := l.syncing.Swap(nil); syncing != nil {
			(*syncing)()
			<-time.After(200 * time.Millisecond)
		}
	}
	return l.LogStore.StoreLogs(entries)
}

// recordOnly is a member that only responds when it is asked for its record.
type recordOnly struct {
	nodetest.Outsider
	record []byte
}

func (m *recordOnly) ServePeer(_ context.Context, _ raft.ServerID, method byte, _ []byte) ([]byte, error) {
	if method != roster.MethodRecord {
		return nil, errors.ErrUnsupported
	}
	return m.record, nil
}

// If this fails, a removed member gets a vote or a record, because that was decided while the leader was
// still storing the removal.
func TestRemovalThatIsBeingStored(t *testing.T) {
	for name, meanwhile := range map[string]func(context.Context, *Node, raft.Server, []byte) error{
		"vote": func(ctx context.Context, n *Node, s raft.Server, _ []byte) error {
			return n.changes.giveVote(ctx, s)
		},
		"announcement": func(ctx context.Context, n *Node, s raft.Server, record []byte) error {
			_, err := n.ServePeer(ctx, s.ID, roster.MethodAnnounce, record)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			log := &slowChangeLog{LogStore: raft.NewInmemStore()}
			n := startAlone(t, log, func(c *Config) { c.RTT = 10 * time.Millisecond })
			defer n.Close(t.Context())
			nodetest.Await(t, "a leader", n.members.Leads)

			identity := NewIdentity("n2")
			port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0", Self: identity.ServerID(), Key: identity.PrivateKey()})
			if err != nil {
				t.Fatal(err)
			}
			defer port.Close()
			s := raft.Server{ID: identity.ServerID(), Address: raft.ServerAddress(port.Addr().String())}
			record := roster.EncodeMember(fsm.Member{Name: "n2", ServerID: string(s.ID), RaftAddress: string(s.Address), Format: 1})
			port.Serve(&recordOnly{nodetest.Outsider{Cluster: n.ClusterID()}, record})
			if _, err := n.Join(t.Context(), Joiner{Name: "n2", ServerID: string(s.ID), RaftAddress: string(s.Address)}, fsm.Who{}); err != nil {
				t.Fatal(err)
			}

			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			log.syncing.Store(&giveUp)
			if err := n.Remove(ctx, "n2", fsm.Who{}); err != nil && ctx.Err() == nil {
				t.Fatal(err)
			}
			t.Log(meanwhile(t.Context(), n, s, record))
			if err := n.members.Running().Barrier(0).Error(); err != nil {
				t.Errorf("the leader can't commit: %v", err)
			}
			if n.members.Has(s.ID) {
				t.Error("n2 is a member again")
			}
			if m := n.store.Head.Load().Member("n2"); m != nil {
				t.Errorf("n2 has the record %+v", m)
			}
		})
	}
}
