package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster/internal/measure"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
)

// Hello says who this node is, to anybody who asks.
func (n *Node) Hello() Hello {
	own := n.announcer.Record
	h := Hello{
		Name: own.Name, ServerID: own.ServerID, ClusterID: n.ClusterID(),
		HTTPAddress: own.HTTPAddress, RaftAddress: own.RaftAddress,
		Build: own.Build, Format: own.Format, KnownLevel: own.Format, Servers: n.members.ServerIDs(),
	}
	h.Fresh = h.ClusterID == "" && n.members.Running() == nil
	h.Replica = h.Fresh && n.cfg.Replica
	return h
}

// Status returns what the node knows of itself.
func (n *Node) Status() Status {
	s := Status{
		Name: n.cfg.Identity.Name, ServerID: string(n.members.Self), ClusterID: n.ClusterID(),
		Role: "forming", Build: n.cfg.Build, EncryptedTo: n.cfg.Identity.encryptedTo(),
		AppliedIndex: n.store.Head.Load().Index, SnapshotFailures: n.snapshotter.Failures.Load(),
		AppliedBytes: n.store.Backlog.Written.Load(),
	}
	s.StorageMark, s.RecentWrites, s.ClockSteps = n.disk.own.mark, n.writes.summary(), n.clock.steps()
	s.LastContact, s.FoundsAlone = n.sinceContact(), len(n.rivals.URLs) == 0 && !n.cfg.Replica
	r := n.members.Running()
	if r == nil {
		return s
	}
	s.Role = strings.ToLower(r.State().String())
	if r.State() == raftfix.Follower && n.members.IsReplica(n.members.Self) {
		s.Role = "replica"
	}
	s.Term, s.CommitIndex = r.CurrentTerm(), r.CommitIndex()
	s.Leader, _ = n.Leader()
	if own := n.disk.own.latest.Load(); own != nil {
		s.FreeSpace, s.StorageLow = own.free, own.low
	}
	return s
}

// Metrics returns what the node measures, for a Prometheus registry.
func (n *Node) Metrics() []prometheus.Collector { return n.metrics.All }

// Troubles returns the node's lasting conditions. The server around the node adds its own.
func (n *Node) Troubles() *trouble.Set { return n.troubles }

// IsLeader reports whether this node may propose.
func (n *Node) IsLeader() bool { return n.members.Leads() }

// Leader returns the leader as clients reach it. It is false if no leader is known, or if the
// leader's address is not on record yet. In the second case the Peer has only a name.
func (n *Node) Leader() (Peer, bool) {
	if n.members.Leads() {
		return Peer{Name: n.cfg.Identity.Name, HTTPAddress: n.cfg.HTTPAddress}, true
	}
	server, ok := n.members.OtherLeader()
	if !ok {
		return Peer{}, false
	}
	m := n.store.Head.Load().Member(NameOf(server.ID))
	if m == nil || m.ServerID != string(server.ID) {
		return Peer{Name: NameOf(server.ID)}, false
	}
	return Peer{Name: m.Name, HTTPAddress: m.HTTPAddress}, true
}

// Members returns the servers of the newest configuration in order of name.
func (n *Node) Members() []MemberStatus {
	state := n.store.State()
	leader, _ := n.Leader()
	var all []MemberStatus
	for _, s := range n.members.Servers() {
		m := MemberStatus{
			Name: NameOf(s.ID), ServerID: string(s.ID), RaftAddress: string(n.peers.Address(s)),
			Voter: s.Suffrage == raftfix.Voter, Leader: NameOf(s.ID) == leader.Name, Replica: raftfix.IsReplica(s),
		}
		if known := state.Member(m.Name); known != nil && known.ServerID == m.ServerID {
			m.HTTPAddress, m.Build, m.KnownLevel = known.HTTPAddress, known.Build, known.Format
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b MemberStatus) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// VoterURLs returns the base URLs at which the other voters have answered. It leaves out URLs that
// are only claimed in a member's record.
func (n *Node) VoterURLs() []string { return n.voterURLs.All() }

// BackupStatus returns the state of this node's backups, or nil if it makes none.
func (n *Node) BackupStatus() *BackupStatus {
	if n.backups == nil {
		return nil
	}
	return n.backups.status.Load()
}

// Access returns who may do what, as far as this node has applied it. Ask it for every request, not
// Stale: a state that somebody has seen makes the next write copy what it changes.
func (n *Node) Access() *fsm.Access { return n.store.Head.Load().Access }

// HasSchema reports whether key has a schema, as far as this node has applied the log.
func (n *Node) HasSchema(key string) bool { return n.store.Head.Load().HasSchema(key) }

// Settings returns the current settings, as far as this node has applied them.
func (n *Node) Settings() fsm.Settings { return n.store.Head.Load().Settings }

// RequestWindow returns how long a request record written now will last at the current rate of
// writes.
func (n *Node) RequestWindow() time.Duration {
	return time.Duration(n.store.Head.Load().RequestWindowMs) * time.Millisecond
}

// Stale returns this node's own state and its age, see Age.
func (n *Node) Stale() (*fsm.State, time.Duration) {
	age := n.Age()
	return n.store.State(), age
}

// Age returns the time since this node last knew that it had applied everything that was committed. Its
// state has every write that was acknowledged before then. In a healthy cluster that is a fraction of a
// second, also on the leader. It is UnknownAge until the node has caught up after its start.
func (n *Node) Age() time.Duration { return n.reader.fresh.age() }

// sinceContact returns how long ago this node last heard the leader, 0 on the leader. That says nothing
// about its state.
func (n *Node) sinceContact() time.Duration {
	if n.members.Leads() {
		return 0
	}
	if r := n.members.Running(); r != nil {
		if last := r.LastContact(); !last.IsZero() {
			return time.Since(last)
		}
	}
	return n.cfg.Elapsed()
}

// LatencyBuckets returns the bounds of all latency histograms, in seconds.
func LatencyBuckets() []float64 { return measure.LatencyBuckets() }
