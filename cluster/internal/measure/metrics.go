// Package measure has the metrics of a node.
package measure

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
)

// LatencyBuckets returns the bounds of all latency histograms, in seconds.
func LatencyBuckets() []float64 {
	return []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
}

// Metrics measures Raft and the path of a write. Package httpapi serves the numbers.
type Metrics struct {
	All []prometheus.Collector

	Proposals, LogWrites, applies               prometheus.Histogram
	elections, leaderChanges                    prometheus.Counter
	tokensIssued, tokensEnforced, leasesExpired prometheus.Counter
	Lag                                         *memberLag

	mu         sync.Mutex
	leaderTerm uint64 // the newest term in which this node knew a leader; guarded by mu
}

// New returns the metrics that every node has.
func New(members *roster.Membership) *Metrics {
	m := &Metrics{Lag: &memberLag{members: members, stored: make(map[raftfix.ServerID]uint64)}}
	m.All = append(m.All, m.Lag)
	m.Proposals = m.histogram("fencekv_proposal_duration_seconds", "Time that a command waits on the leader for its decision.")
	m.LogWrites = m.histogram("fencekv_log_write_duration_seconds", "Time to write a group of entries to the Raft log, including fsync.")
	m.applies = m.histogram("fencekv_apply_duration_seconds", "Time to apply a group of committed entries.")
	m.elections = m.counter("fencekv_elections_total", "Times that this node became a candidate.")
	m.leaderChanges = m.counter("fencekv_leader_changes_total", "Newly elected leaders that this node has seen, not counting the first after its start.")
	m.tokensIssued = m.counter("fencekv_tokens_issued_total", "Locks granted while this node led. Each has a new token and a lease.")
	m.tokensEnforced = m.counter("fencekv_tokens_enforced_total", "Times that the maxToken of a resource rose while this node led.")
	m.leasesExpired = m.counter("fencekv_leases_expired_total", "Leases that ran out while this node led.")
	m.Gauge("fencekv_voters", "Members that have a vote.", func() float64 { return float64(len(members.Voters())) })
	m.Flag("fencekv_replica", "1 if this node is a replica, which never votes.", func() bool { return members.IsReplica(members.Self) })
	m.Flag("fencekv_has_leader", "1 if this node leads or knows the leader.", members.HasLeader)
	return m
}

// NoteState counts elections.
func (m *Metrics) NoteState(r raftfix.Handle, state raftfix.RaftState) {
	switch state {
	case raftfix.Candidate:
		m.elections.Inc()
	case raftfix.Leader:
		m.Lag.reset(r.LastIndex())
	}
}

// NoteLeader compares terms, because a node that was cut off may find the same leader again.
func (m *Metrics) NoteLeader(term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leaderTerm != 0 && term > m.leaderTerm {
		m.leaderChanges.Inc()
	}
	m.leaderTerm = max(m.leaderTerm, term)
}

func (m *Metrics) countActivity(before, after fsm.Activity) {
	m.tokensIssued.Add(float64(after.TokensIssued - before.TokensIssued))
	m.tokensEnforced.Add(float64(after.TokensEnforced - before.TokensEnforced))
	m.leasesExpired.Add(float64(after.LeasesExpired - before.LeasesExpired))
}

func (m *Metrics) histogram(name, help string) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: LatencyBuckets()})
	m.All = append(m.All, h)
	return h
}

func (m *Metrics) counter(name, help string) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	m.All = append(m.All, c)
	return c
}

// Gauge adds a gauge.
func (m *Metrics) Gauge(name, help string, value func() float64) {
	m.All = append(m.All, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

// Flag adds a gauge that is 1 or 0.
func (m *Metrics) Flag(name, help string, set func() bool) {
	m.Gauge(name, help, func() float64 {
		if set() {
			return 1
		}
		return 0
	})
}

// AddTroubles adds a gauge for each kind of lasting condition.
func (m *Metrics) AddTroubles(troubles *trouble.Set) {
	for _, kind := range trouble.Kinds() {
		m.All = append(m.All, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fencekv_troubles", Help: "Lasting conditions that hold now. The log and fencekv doctor say more.",
			ConstLabels: prometheus.Labels{"kind": kind.Name},
		}, func() float64 {
			return float64(len(slices.DeleteFunc(troubles.Current(), func(c trouble.Condition) bool { return c.Kind != kind })))
		}))
	}
}

// ObserveSince adds the time since start to h.
func ObserveSince(h prometheus.Histogram, start time.Time) { h.Observe(time.Since(start).Seconds()) }

// Store is the state machine with its metrics, under the watchdog.
type Store struct {
	*machine.Store
	Watch   *storage.Watchdog
	Members *roster.Membership
	Metrics *Metrics
}

// ApplyBatch counts tokens and leases only on the leader. Every node applies each entry, and does
// so again after a restart.
func (s Store) ApplyBatch(entries []*raftfix.Log) []any {
	defer ObserveSince(s.Metrics.applies, time.Now())
	before := s.Head.Load().Activity
	applying := s.Watch.Begin(storage.Unlimited) // how long it takes depends on the entries
	answers := s.Store.ApplyBatch(entries)
	applying.End()
	if s.Members.Leads() {
		s.Metrics.countActivity(before, s.Head.Load().Activity)
	}
	return answers
}

var lagDesc = prometheus.NewDesc("fencekv_member_lag_entries",
	"Committed log entries that a member has not stored yet. Only the leader reports it.", []string{"member"}, nil)

// memberLag knows on the leader how far behind the other members are. They cannot know that
// themselves: a follower's commit index never exceeds its own log.
type memberLag struct {
	members *roster.Membership

	// Guarded by mu.
	mu      sync.Mutex
	stored  map[raftfix.ServerID]uint64 // the last entry that each has confirmed since the election
	elected uint64                      // the last entry at the election; a silent member lacks all later ones
}

func (l *memberLag) reset(lastIndex uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.stored)
	l.elected = lastIndex
}

func (l *memberLag) NoteStored(id raftfix.ServerID, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored[id] = index
}

func (l *memberLag) lastStored(id raftfix.ServerID) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index, ok := l.stored[id]; ok {
		return index
	}
	return l.elected
}

// Describe implements prometheus.Collector.
func (*memberLag) Describe(to chan<- *prometheus.Desc) { to <- lagDesc }

// Collect implements prometheus.Collector.
func (l *memberLag) Collect(to chan<- prometheus.Metric) {
	if !l.members.Leads() {
		return
	}
	committed := l.members.Running().CommitIndex()
	for _, s := range l.members.Servers() {
		if s.ID != l.members.Self {
			lag := committed - min(committed, l.lastStored(s.ID))
			to <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, float64(lag), raftfix.NameOf(s.ID))
		}
	}
}
