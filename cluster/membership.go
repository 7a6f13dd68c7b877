package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

// membership knows the cluster as Raft describes it to this node: which cluster it is, who its
// members are, and who leads.
type membership struct {
	self    raft.ServerID
	cluster atomic.Pointer[string]     // ID; empty until the node has a cluster. Set by formation
	raft    atomic.Pointer[raft.Raft]  // nil while the node is forming
	lead    atomic.Pointer[leadership] // nil unless this node may propose. Set by leader

	// The members when this node formed or joined the cluster, as server IDs. Set by formation.
	first atomic.Pointer[[]string]

	// The level of a store that this node founds: the lowest that it or a peer knows. Set by formation.
	foundingLevel atomic.Uint64

	introductions introductions // set by announcer
}

func newMembership(self raft.ServerID, clusterID string) *membership {
	m := &membership{self: self}
	m.cluster.Store(&clusterID)
	m.first.Store(&[]string{})
	m.foundingLevel.Store(fsm.KnownLevel())
	m.introductions.from = map[raft.ServerID]introduction{}
	return m
}

func (m *membership) clusterID() string { return *m.cluster.Load() }

// servers returns the members in Raft's newest configuration.
func (m *membership) servers() []raft.Server {
	if r := m.raft.Load(); r != nil {
		return r.GetConfiguration().Configuration().Servers
	}
	return nil
}

// serverIDs returns the IDs of servers. It is never nil, because it ends up in JSON.
func (m *membership) serverIDs() []string {
	ids := []string{}
	for _, s := range m.servers() {
		ids = append(ids, string(s.ID))
	}
	return ids
}

func (m *membership) voters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(m.servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

func (m *membership) has(id raft.ServerID) bool { return lists(m.servers(), id) }

// expects reports whether id may speak to this node. Only members may, and nobody before Raft has
// read who they are.
func (m *membership) expects(id raft.ServerID) bool {
	return m.raft.Load() != nil && (m.knows(id) || m.introduced(id))
}

// knows reports whether id is a member according to this node's own disk. A new node has not
// received the entry yet that makes it a member. Until then it knows those that were members when
// it formed or joined the cluster.
func (m *membership) knows(id raft.ServerID) bool {
	servers := m.servers()
	if !lists(servers, m.self) {
		return slices.Contains(*m.first.Load(), string(id))
	}
	return lists(servers, id)
}

func lists(servers []raft.Server, id raft.ServerID) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id })
}

func (m *membership) named(name string) (raft.Server, bool) {
	for _, s := range m.servers() {
		if NameOf(s.ID) == name {
			return s, true
		}
	}
	return raft.Server{}, false
}

// leads reports whether this node leads and may propose.
func (m *membership) leads() bool { return m.lead.Load() != nil }

// hasLeader reports whether this node leads or hears a leader.
func (m *membership) hasLeader() bool {
	_, heard := m.otherLeader()
	return heard || m.leads()
}

// stopLeading ends this node's leadership, and returns it if there was one.
func (m *membership) stopLeading() *leadership {
	lead := m.lead.Swap(nil)
	if lead != nil {
		close(lead.ended)
	}
	return lead
}

// otherLeader returns the leader as Raft knows it, if that is another node.
func (m *membership) otherLeader() (raft.Server, bool) {
	r := m.raft.Load()
	if r == nil {
		return raft.Server{}, false
	}
	address, id := r.LeaderWithID()
	if id == "" || id == m.self {
		return raft.Server{}, false
	}
	return raft.Server{ID: id, Address: address}, true
}

// noLeader is the error of a request that this node cannot serve because it does not lead.
func (m *membership) noLeader() *Error {
	if m.raft.Load() == nil {
		return &Error{Reason: NotReady, RetryAfter: time.Second}
	}
	return &Error{Reason: NoLeader, RetryAfter: time.Second}
}
