package roster

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a leader reads without a majority, waits for a silent voter, or asks more voters
// than it needs. Each letter is a server: this node (L, or l without a vote), a voter that confirms
// (y), has a newer term (n) or is silent (s), or a member without a vote (o).
func TestTermPoll(t *testing.T) {
	const late, limit = time.Millisecond, time.Second
	for _, c := range []struct {
		servers   string
		confirmed bool
		took      time.Duration
		asksNext  int32 // in the poll after it
	}{
		{"L", true, 0, 0},
		{"Lyy", true, 0, 1},
		{"Lny", true, 0, 1},
		{"Lsy", true, late, 1},
		{"Lsyny", true, late, 2},
		{"Lnn", false, 0, 2},
		{"Lns", false, limit, 2},
		{"Lnnoo", false, 0, 2},
		{"Lynn", false, 0, 3},
		{"lyn", false, 0, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int32
			p := &TermPoll{Life: lifetime.New(), Late: late}
			p.Peers = peersBehind(nil, func(ctx context.Context, id raft.ServerID) ([]byte, error) {
				asked.Add(1)
				switch id[0] {
				case 'n':
					return EncodeNumber(8), nil
				case 's':
					<-ctx.Done()
				}
				return EncodeNumber(7), ctx.Err()
			})
			var servers []raft.Server
			for i, kind := range c.servers {
				servers = append(servers, raft.Server{ID: raft.ServerID(fmt.Sprintf("%c%d", kind, i))})
				if kind == 'o' || kind == 'l' {
					servers[i].Suffrage = raft.Nonvoter
				}
			}
			p.Self = servers[0].ID
			p.polls.Store(1) // the first poll asks everybody
			confirms := func() bool {
				leading, end := context.WithTimeout(context.Background(), limit)
				defer end()
				return p.Confirms(servers, 7, leading.Done())
			}
			began := time.Now()
			if got := confirms(); got != c.confirmed || time.Since(began) != c.took {
				t.Errorf("%s: %v after %s, want %v after %s", c.servers, got, time.Since(began), c.confirmed, c.took)
			}
			synctest.Wait()
			asked.Store(0)
			confirms()
			if synctest.Wait(); asked.Load() != c.asksNext {
				t.Errorf("%s: the next poll asks %d voters, want %d", c.servers, asked.Load(), c.asksNext)
			}
		})
	}
}

// peersBehind returns the peers of a node without Raft. call answers its calls.
func peersBehind(members *Membership, call nodetest.CallerFunc) *Peers {
	if members == nil {
		members = NewMembership(&raftfix.Raft{Self: ""}, "")
	}
	return NewPeers(members, call, nil, hclog.NewNullLogger(), nil)
}
