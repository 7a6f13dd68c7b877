// Package roster knows who the members are, who leads, and where each is reached. It also calls them.
package roster

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
)

// Membership knows the cluster as Raft describes it to this node: which cluster it is, who its
// members are, and who leads.
type Membership struct {
	*raftfix.Raft

	Cluster atomic.Pointer[string]     // ID; empty until the node has a cluster. Set by formation
	Lead    atomic.Pointer[Leadership] // nil unless this node may propose. Set by leader

	// The members when this node formed or joined the cluster, as server IDs. Set by formation.
	First atomic.Pointer[[]string]

	// The level of a store that this node founds: the lowest that it or a peer knows. Set by formation.
	FoundingLevel atomic.Uint64

	introductions introductions // set by package discovery
}

// NewMembership returns the membership of a node. clusterID is empty if it has no cluster yet.
func NewMembership(r *raftfix.Raft, clusterID string) *Membership {
	m := &Membership{Raft: r}
	m.Cluster.Store(&clusterID)
	m.First.Store(&[]string{})
	m.FoundingLevel.Store(fsm.KnownLevel())
	m.introductions.from = map[raftfix.ServerID]Introduction{}
	return m
}

// ClusterID is empty until the node has a cluster.
func (m *Membership) ClusterID() string { return *m.Cluster.Load() }

// Expects reports whether id may speak to this node. Only members may, and nobody before Raft has
// read who they are.
func (m *Membership) Expects(id raftfix.ServerID) bool {
	return m.Running() != nil && (m.knows(id) || m.introduced(id))
}

// knows reports whether id is a member according to this node's own disk. A new node has not
// received the entry yet that makes it a member. Until then it knows those that were members when
// it formed or joined the cluster.
func (m *Membership) knows(id raftfix.ServerID) bool {
	servers := m.Servers()
	if !raftfix.Lists(servers, m.Self) {
		return slices.Contains(*m.First.Load(), string(id))
	}
	return raftfix.Lists(servers, id)
}

// Leads reports whether this node leads and may propose.
func (m *Membership) Leads() bool { return m.Lead.Load() != nil }

// HasLeader reports whether this node leads or hears a leader.
func (m *Membership) HasLeader() bool {
	_, heard := m.OtherLeader()
	return heard || m.Leads()
}

// StopLeading ends this node's leadership, and returns it if there was one.
func (m *Membership) StopLeading() *Leadership {
	lead := m.Lead.Swap(nil)
	if lead != nil {
		close(lead.Ended)
	}
	return lead
}

// Introduction is what a member says about who belongs to the cluster. A node that was away needs
// it, because the leader may have joined meanwhile. The entry that says so can only come from that
// leader.
type Introduction struct {
	LogEnd  raftfix.LogEnd // of the member that makes the introduction
	Members []string       // server IDs
}

// introductions has the newest introduction from each member.
type introductions struct {
	mu   sync.Mutex
	from map[raftfix.ServerID]Introduction
}

// Introduce returns this node's introduction for another member.
func (m *Membership) Introduce() Introduction {
	end := m.EndOfLog() // first, so that the members are not older than it claims
	return Introduction{LogEnd: end, Members: m.ServerIDs()}
}

// RememberIntroduction keeps what the member from has said, and forgets what former members said.
func (m *Membership) RememberIntroduction(from raftfix.ServerID, said Introduction) {
	m.introductions.mu.Lock()
	defer m.introductions.mu.Unlock()
	m.introductions.from[from] = said
	maps.DeleteFunc(m.introductions.from, func(id raftfix.ServerID, _ Introduction) bool { return !m.knows(id) })
}

// introduced reports whether a member whose log is ahead of ours counts id as a member. One that is
// not ahead may have missed the removal of id. The leader has missed nothing, and believes nobody.
func (m *Membership) introduced(id raftfix.ServerID) bool {
	if m.Leads() {
		return false
	}
	m.introductions.mu.Lock()
	defer m.introductions.mu.Unlock()
	for from, said := range m.introductions.from {
		if slices.Contains(said.Members, string(id)) && m.knows(from) && said.LogEnd.After(m.EndOfLog()) {
			return true
		}
	}
	return false
}

// Leadership is the time in which this node leads in one term. It begins after the first Barrier
// of the term, when every entry of earlier terms is applied here.
type Leadership struct {
	Term    uint64
	ClockMs int64                // cluster clock at the Barrier
	Since   time.Duration        // monotonic time at the Barrier
	Elapsed func() time.Duration // monotonic time now
	Ended   chan struct{}

	committed atomic.Int64 // monotonic time of the newest commit, a time.Duration; 0 before the first
}

// Now returns the cluster clock in milliseconds. It only adds the monotonic time since this node's
// own Barrier. So elections make leases longer, never shorter.
func (l *Leadership) Now() int64 { return l.ClockMs + (l.Elapsed() - l.Since).Milliseconds() }

// Stamp returns the stamp of a command that is proposed now.
func (l *Leadership) Stamp(wall time.Time) fsm.Stamp {
	return fsm.Stamp{Term: l.Term, ClockMs: l.Now(), WallMs: wall.UnixMilli()}
}

// NoteCommit notes that an entry was just committed.
func (l *Leadership) NoteCommit() { l.committed.Store(int64(l.Elapsed())) }

// SinceCommit returns how long ago this leader last committed an entry. The Barrier was one.
func (l *Leadership) SinceCommit() time.Duration {
	return l.Elapsed() - max(l.Since, time.Duration(l.committed.Load()))
}
