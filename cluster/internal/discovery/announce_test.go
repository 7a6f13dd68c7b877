package discovery

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// TestAnnounceBesideSilentMember: a node that has moved must reach the members that answer, even if
// it tries a silent one first. Otherwise they can't elect a leader.
func TestAnnounceBesideSilentMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := roster.NewMembership(&raftfix.Raft{Self: "n0-0"}, "c1")
		a := &Announcer{
			Life: lifetime.New(), Log: hclog.NewNullLogger(), Heartbeat: 500 * time.Millisecond, Store: machine.NewStore(nil, nil),
			Members: members, Peers: roster.NewPeers(members, nodetest.CallerFunc(func(ctx context.Context, id raft.ServerID) ([]byte, error) {
				if id == "n1-silent" {
					<-ctx.Done()
				}
				return []byte("{}"), ctx.Err()
			}), nil, nil, nil),
		}
		reached := a.announceTo([]raft.Server{{ID: "n1-silent"}, {ID: "n2-there"}}, nil)
		if !slices.Equal(reached, []raft.ServerID{"n2-there"}) {
			t.Errorf("reached %q, want only the member that answers", reached)
		}
	})
}
