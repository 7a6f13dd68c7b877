package duties

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// Continuity keeps a cluster that starts from old copies of its disks from issuing tokens again.
//
// A process can't tell whether its files are the newest. But once it has been current, see Node.Age, it
// has forgotten nothing that the cluster still relies on. Such a voter is a witness. If a majority of
// witnesses has elected the leader, its log has every token, as Raft promises. Otherwise it may not, so the
// leader moves the tokens up to the wall clock before it grants any.
//
// So a rolling restart and the loss of a leader change nothing. A restart of most voters does, even if the
// leader itself has been running: it may have missed entries that the others have now forgotten.
type Continuity struct {
	Life    *lifetime.Lifetime
	Members *roster.Membership
	Peers   *roster.Peers
	Store   *machine.Store
	Witness func() bool // this node has been current since its start
	Wall    func() time.Time
	Limit   time.Duration // for the responses of the voters
	Log     hclog.Logger

	mu    sync.Mutex
	votes map[raftfix.ServerID]uint64 // guarded by mu: the newest term in which each has voted for this node
}

// testimony is what a voter says about itself. It is zero if the voter does not respond.
type testimony struct {
	from    raftfix.ServerID
	witness bool
	wallMs  int64
}

// SecureTokens advances the tokens if that is necessary. The leader calls it before it accepts proposals.
func (c *Continuity) SecureTokens(r raftfix.Handle, stamp fsm.Stamp) error {
	if c.Store.Head.Load().Level < fsm.Level2 {
		return nil
	}
	proven, wall := c.askVoters(stamp.Term)
	if proven {
		return nil
	}
	above, newest := epoch.Least(wall, 0), c.Store.State().Token()
	if above <= newest {
		c.Log.Warn("tokens are ahead of the wall clock, so a start from old files would repeat them", "token", newest, "clock", above)
		return nil
	}
	c.Log.Info("most voters have restarted, so tokens continue from the wall clock", "above", above)
	return CommitFirst(r, stamp, &fsm.AdvanceTokens{Above: above})
}

// askVoters reports whether a majority of witnesses has voted for this node in term. If not, it returns the
// median of the voters' clocks. Of two it takes the earlier one, because tokens can never come back from
// the future.
func (c *Continuity) askVoters(term uint64) (proven bool, wall time.Time) {
	ctx, cancel := context.WithTimeout(c.Life.Ctx, c.Limit)
	defer cancel()
	voters := c.Members.Voters()
	responses := make(chan testimony, len(voters))
	for _, s := range voters {
		go func() { responses <- c.ask(ctx, s) }()
	}
	var witnesses []raftfix.ServerID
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
		return false, c.Wall()
	}
	slices.Sort(clocks)
	return false, time.UnixMilli(clocks[(len(clocks)-1)/2])
}

func (c *Continuity) ask(ctx context.Context, s raftfix.Server) testimony {
	reply, err := c.Serve(), error(nil)
	if s.ID != c.Members.Self {
		reply, err = c.Peers.Call(ctx, s, roster.MethodWitness, nil)
	}
	d := codec.NewDecoder(reply)
	said := testimony{from: s.ID, witness: d.Bool(), wallMs: d.Int()}
	if err != nil || d.Close() != nil {
		return testimony{}
	}
	return said
}

// Serve responds to ask.
func (c *Continuity) Serve() []byte {
	var e codec.Encoder
	e.Bool(c.Witness())
	e.Int(c.Wall().UnixMilli())
	return e.Bytes
}

// NoteVote notes that a member has voted for this node. Raft keeps that to itself.
func (c *Continuity) NoteVote(from raftfix.ServerID, term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.votes == nil {
		c.votes = map[raftfix.ServerID]uint64{}
	}
	c.votes[from] = max(c.votes[from], term)
}

// countVotes returns how many of the members have voted for this node in term.
func (c *Continuity) countVotes(members []raftfix.ServerID, term uint64) (votes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range members {
		if id == c.Members.Self || c.votes[id] == term {
			votes++
		}
	}
	return votes
}

// CommitFirst commits op while the leader accepts no proposals yet.
func CommitFirst(r raftfix.Handle, stamp fsm.Stamp, op fsm.Op) error {
	c := fsm.NewCommand(fsm.Request{}, op)
	c.Stamp = stamp
	return r.Apply(fsm.Encode(c), raftfix.EnqueueLimit).Error()
}
