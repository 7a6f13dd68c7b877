package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/epoch"
)

// continuity keeps a cluster that starts from old copies of its disks from issuing tokens again.
//
// A process can't tell whether its files are the newest. But once it has been current, see freshness, it
// has forgotten nothing that the cluster still relies on. Such a voter is a witness. If a majority of
// witnesses has elected the leader, its log has every token, as Raft promises. Otherwise it may not, so the
// leader moves the tokens up to the wall clock before it grants any.
//
// So a rolling restart and the loss of a leader change nothing. A restart of most voters does, even if the
// leader itself has been running: it may have missed entries that the others have now forgotten.
type continuity struct {
	life    *lifetime
	members *membership
	peers   *peers
	store   *store
	fresh   *freshness
	wall    func() time.Time
	limit   time.Duration // for the responses of the voters
	log     hclog.Logger

	mu    sync.Mutex
	votes map[raft.ServerID]uint64 // guarded by mu: the newest term in which each has voted for this node
}

// testimony is what a voter says about itself. It is zero if the voter does not respond.
type testimony struct {
	from    raft.ServerID
	witness bool
	wallMs  int64
}

// secureTokens advances the tokens if that is necessary. The leader calls it before it accepts proposals.
func (c *continuity) secureTokens(r *raft.Raft, stamp fsm.Stamp) error {
	if c.store.head.Load().Level < fsm.Level2 {
		return nil
	}
	proven, wall := c.askVoters(stamp.Term)
	if proven {
		return nil
	}
	above, newest := epoch.Least(wall, 0), c.store.state().Token()
	if above <= newest {
		c.log.Warn("tokens are ahead of the wall clock, so a start from old files would repeat them", "token", newest, "clock", above)
		return nil
	}
	c.log.Info("most voters have restarted, so tokens continue from the wall clock", "above", above)
	return commitFirst(r, stamp, &fsm.AdvanceTokens{Above: above})
}

// askVoters reports whether a majority of witnesses has voted for this node in term. If not, it returns the
// median of the voters' clocks. Of two it takes the earlier one, because tokens can never come back from
// the future.
func (c *continuity) askVoters(term uint64) (proven bool, wall time.Time) {
	ctx, cancel := context.WithTimeout(c.life.ctx, c.limit)
	defer cancel()
	voters := c.members.voters()
	responses := make(chan testimony, len(voters))
	for _, s := range voters {
		go func() { responses <- c.ask(ctx, s) }()
	}
	var witnesses []raft.ServerID
	clocks := make([]int64, 0, len(voters))
	for range voters {
		said := <-responses
		if said.witness {
			witnesses = append(witnesses, said.from)
		}
		if c.countVotes(witnesses, term) > len(voters)/2 {
			return true, wall
		}
		if said.from != "" {
			clocks = append(clocks, said.wallMs)
		}
	}
	if len(clocks) == 0 { // this node has just lost its vote
		return false, c.wall()
	}
	slices.Sort(clocks)
	return false, time.UnixMilli(clocks[(len(clocks)-1)/2])
}

func (c *continuity) ask(ctx context.Context, s raft.Server) testimony {
	reply, err := c.serve(), error(nil)
	if s.ID != c.members.self {
		reply, err = c.peers.call(ctx, s, methodWitness, nil)
	}
	d := codec.NewDecoder(reply)
	said := testimony{from: s.ID, witness: d.Bool(), wallMs: d.Int()}
	if err != nil || d.Close() != nil {
		return testimony{}
	}
	return said
}

// serve responds to ask.
func (c *continuity) serve() []byte {
	var e codec.Encoder
	e.Bool(c.fresh.age() != UnknownAge)
	e.Int(c.wall().UnixMilli())
	return e.Bytes
}

// noteVote notes that a member has voted for this node. Raft keeps that to itself.
func (c *continuity) noteVote(from raft.ServerID, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.votes[from] = max(c.votes[from], term)
}

// countVotes returns how many of the members have voted for this node in term.
func (c *continuity) countVotes(members []raft.ServerID, term uint64) (votes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range members {
		if id == c.members.self || c.votes[id] == term {
			votes++
		}
	}
	return votes
}
