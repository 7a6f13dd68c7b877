package raftfix

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/sys/coarse"
)

const (
	never = 10 * 365 * 24 * time.Hour // turns a timeout of Raft off

	stepsPerTimeout = 10
	// voteMargin is how much longer than its slowest part an election may take. The candidate and the voter both
	// write, one after the other.
	voteMargin = 3
	// maxVoteCost is three writes of the slowest disk that the watchdog allows. A voter that took longer was busy
	// with something else.
	maxVoteCost = 15 * time.Second
	// maxDoublings keeps the wait of a candidate within the promise of progress, because it may be the only one who can win.
	maxDoublings = 3
	// firstHeartbeat is how many timeouts the first heartbeat of a term may take. It needs three round trips to connect.
	firstHeartbeat = 3
	// writesPerTransfer is how many writes to a log take as long as the votes of the chosen member and of the leader.
	writesPerTransfer = 12
)

// timers decides when a node has waited long enough for the others. Raft's own timers fail in four ways:
//
//  1. They read a clock, so time in which this node did not run counts against the others. Here a node counts
//     its own short steps instead. Raft's lease is off, and so is a follower's timeout until the steps have
//     added up to it.
//  2. They never grow, so nobody is elected if a vote takes longer. Here a node without a leader waits in
//     proportion to what its votes have cost.
//  3. A candidate has none for the leader that it names, and refuses all votes even if that one is dead. A late
//     transfer or a snapshot leads there. Here it forgets a silent leader as a follower does.
//  4. Each vote restarts the voter's timer, so a quick candidate that can't win keeps the others from trying. Here it
//     doubles its timeout after its second election in a row, and after each further one.
type timers struct {
	node     *Raft
	settings *liveSettings
	loop     chan<- raft.RPC // to Raft's main loop

	ran      atomic.Int64  // the sum of all steps
	beaten   atomic.Uint64 // the newest term in which a heartbeat has arrived here, or was answered
	expired  atomic.Bool   // the follower's timeout is over
	transfer atomic.Int64  // how long the newest transfer may take
	patience atomic.Int64  // for an election

	// Guarded by mu.
	mu     sync.Mutex
	silent map[raft.ServerID]time.Duration // since each voter has responded, or the leader has called
	costs  map[votePart]voteCost           // since this node last knew a leader
	writes map[raft.ServerID]recentWrites  // to each voter's log
}

// theLeader stands for whoever leads, in timers.silent.
const theLeader raft.ServerID = ""

// votePart is something that an election waits for: a voter's response, or this node's disk.
type votePart struct {
	voter   raft.ServerID
	preVote bool
}

type voteCost struct {
	began, took time.Duration
}

// recentWrites has the durations of the last two writes to a log.
type recentWrites struct {
	last, before time.Duration
	ended        time.Time // the last one
}

func newTimers(node *Raft, loop chan<- raft.RPC) *timers {
	return &timers{
		node: node, loop: loop, silent: map[raft.ServerID]time.Duration{}, costs: map[votePart]voteCost{},
		writes: map[raft.ServerID]recentWrites{},
	}
}

// noteContact notes that a member has responded to this leader, or that theLeader has called.
func (t *timers) noteContact(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.silent, id)
}

// now returns for how long this node has run.
func (t *timers) now() time.Duration { return time.Duration(t.ran.Load()) }

// noteCost notes that a part is done, which an election needs so many times. Only the newest try counts, so a pause
// of a voter is soon forgotten.
func (t *timers) noteCost(part votePart, began time.Duration, times int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if began >= t.costs[part].began {
		t.costs[part] = voteCost{began, min(time.Duration(times)*(t.now()-began), maxVoteCost)}
	}
}

// noteWrite notes how long a member, or this node, has needed to store entries. One stall delays all calls that are
// under way, so those count as one write.
func (t *timers) noteWrite(id raft.ServerID, began time.Time, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.writes[id]
	if began.Before(w.ended) {
		w.last = min(w.last, took)
	} else {
		w = recentWrites{last: took, before: w.last, ended: began.Add(took)}
	}
	t.writes[id] = w
}

// WriteTime returns how long this node needs for a write to its log. One slow write does not count.
func (g *Raft) WriteTime() time.Duration {
	g.timers.mu.Lock()
	defer g.timers.mu.Unlock()
	return g.timers.writeTime(g.Self)
}

// writeTime returns the shorter of a member's last two writes. Callers hold t.mu.
func (t *timers) writeTime(id raft.ServerID) time.Duration {
	w := t.writes[id]
	return min(w.last, w.before)
}

// transferTime returns how long the disks need for a transfer to a member. All writes wait for a transfer that fails,
// so one slow write does not count.
func (t *timers) transferTime(to raft.ServerID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return min(writesPerTransfer*max(t.writeTime(t.node.Self), t.writeTime(to)), maxVoteCost)
}

// apply gives Raft the timeouts for its state. Raft's main loop calls it, too, before it acts in a new state.
func (t *timers) apply(r *raft.Raft) {
	t.settings.change(func(c *raft.Config) {
		timeout := t.node.cfg.Heartbeat
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeout, max(timeout, time.Duration(t.patience.Load())), never
		if state := r.State(); state == raft.Leader { // which uses this timeout only for transfers
			c.ElectionTimeout = max(timeout, time.Duration(t.transfer.Load()))
		} else if state == raft.Follower && !t.expired.Load() {
			c.HeartbeatTimeout = never
		}
	})
}

// nextStep returns the length of a step. While all is well, a step only looks, and shares the wake-up of the node's other
// checks (make bench NAME=idle). Otherwise steps differ in length, so that nodes don't act at the same moment.
func nextStep(timeout time.Duration, inContact bool) time.Duration {
	mean := timeout / stepsPerTimeout
	if inContact && 2*mean >= coarse.Grain {
		return coarse.Wait(max(mean, coarse.Grain))
	}
	return mean/2 + rand.N(mean)
}

// run counts steps until Raft shuts down.
func (t *timers) run() {
	r, life, timeout := t.node.raft.Load(), t.node.cfg.Life, t.node.cfg.Heartbeat
	var (
		state     raft.RaftState
		term      uint64
		contact   time.Time
		inContact bool            // with the leader or a majority, during the last step
		tries     int             // elections in a row in which this node was a candidate
		chance    float64         // stretches a follower's timeout by up to as much again
		loop      chan<- raft.RPC // nil unless the node must forget its leader, which may be itself
	)
	for {
		step := nextStep(timeout, inContact)
		select {
		case loop <- raft.RPC{Command: forgetLeader(term), RespChan: make(chan raft.RPCResponse, 1)}:
			t.node.log.Warn("no contact, so this node gives up its role", "role", state, "term", term)
			loop = nil
			t.restart()
			continue
		case <-life.After(step):
			t.ran.Add(int64(step))
		case <-life.Down:
			return
		}
		if nowState, nowTerm, nowContact := r.State(), r.CurrentTerm(), r.LastContact(); nowState != state || nowTerm != term || nowContact != contact {
			if nowState != raft.Candidate {
				tries = 0
			} else if nowTerm != term {
				tries++
			}
			state, term, contact, chance = nowState, nowTerm, nowContact, rand.Float64()
			t.restart()
		}
		_, leader := r.LeaderWithID()
		patience := max(timeout<<min(max(tries-1, 0), maxDoublings), voteMargin*t.highestCost(leader != ""))
		silence := t.count(step, state)
		inContact = leader != "" && silence == 0
		t.patience.Store(int64(patience))
		if leader != "" && t.beaten.Load() != term {
			silence /= firstHeartbeat
		}
		t.expired.Store(state == raft.Follower && float64(silence) > float64(patience)*(1+chance))
		t.apply(r)
		if loop = nil; state != raft.Follower && leader != "" && silence > timeout {
			loop = t.loop
		}
	}
}

// forgetLeader returns a call after which Raft knows no leader, and does not lead itself. Raft takes the sender of
// a heartbeat for the leader, and this one names none.
func forgetLeader(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: anonymous, Term: term}
}

func (t *timers) restart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.silent)
}

// highestCost returns what the slowest part of an election has cost. An election that is over counts no longer.
func (t *timers) highestCost(over bool) (highest time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if over {
		clear(t.costs)
	}
	for _, cost := range t.costs {
		highest = max(highest, cost.took)
	}
	return highest
}

// count adds a step. It returns for how long this node has not heard from the leader, or a leader from a majority.
func (t *timers) count(step time.Duration, state raft.RaftState) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	add := func(id raft.ServerID) time.Duration {
		silence, known := t.silent[id]
		if known { // otherwise the contact may have been at the end of the step
			silence += step
		}
		t.silent[id] = silence
		return silence
	}
	if state != raft.Leader {
		return add(theLeader)
	}
	var silences []time.Duration
	for _, voter := range t.node.Voters() {
		if voter.ID == t.node.Self {
			delete(t.silent, voter.ID)
		}
		silences = append(silences, add(voter.ID))
	}
	if len(silences) == 0 {
		return 0
	}
	slices.Sort(silences)
	return silences[len(silences)/2]
}
