package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
)

// LatencyBuckets returns the bounds of all latency histograms, in seconds.
func LatencyBuckets() []float64 {
	return []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
}

// metrics measures Raft and the path of a write. Package httpapi serves the numbers.
type metrics struct {
	all []prometheus.Collector

	proposals, logWrites, applies               prometheus.Histogram
	elections, leaderChanges                    prometheus.Counter
	tokensIssued, tokensEnforced, leasesExpired prometheus.Counter
	lag                                         *memberLag

	mu         sync.Mutex
	leaderTerm uint64 // the newest term in which this node knew a leader; guarded by mu
}

func newMetrics(members *membership) *metrics {
	m := &metrics{lag: &memberLag{members: members, stored: make(map[raft.ServerID]uint64)}}
	m.all = append(m.all, m.lag)
	m.proposals = m.histogram("fencekv_proposal_duration_seconds", "Time that a command waits on the leader for its decision.")
	m.logWrites = m.histogram("fencekv_log_write_duration_seconds", "Time to write a group of entries to the Raft log, including fsync.")
	m.applies = m.histogram("fencekv_apply_duration_seconds", "Time to apply a group of committed entries.")
	m.elections = m.counter("fencekv_elections_total", "Times that this node became a candidate.")
	m.leaderChanges = m.counter("fencekv_leader_changes_total", "Newly elected leaders that this node has seen, not counting the first after its start.")
	m.tokensIssued = m.counter("fencekv_tokens_issued_total", "Locks granted while this node led. Each has a new token and a lease.")
	m.tokensEnforced = m.counter("fencekv_tokens_enforced_total", "Times that the maxToken of a resource rose while this node led.")
	m.leasesExpired = m.counter("fencekv_leases_expired_total", "Leases that ran out while this node led.")
	m.gauge("fencekv_voters", "Members that have a vote.", func() float64 { return float64(len(members.voters())) })
	m.flag("fencekv_replica", "1 if this node is a replica, which never votes.", func() bool { return members.isReplica(members.self) })
	m.flag("fencekv_has_leader", "1 if this node leads or knows the leader.", members.hasLeader)
	return m
}

// observeRaft counts elections and their results. Raft calls it from several goroutines.
func (m *metrics) observeRaft(o *raft.Observation) {
	switch seen := o.Data.(type) {
	case raft.RaftState:
		switch seen {
		case raft.Candidate:
			m.elections.Inc()
		case raft.Leader:
			m.lag.reset(o.Raft.LastIndex())
		}
	case raft.LeaderObservation:
		if seen.LeaderID != "" {
			m.noteLeader(o.Raft.CurrentTerm())
		}
	}
}

// noteLeader compares terms, because a node that was cut off may find the same leader again.
func (m *metrics) noteLeader(term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leaderTerm != 0 && term > m.leaderTerm {
		m.leaderChanges.Inc()
	}
	m.leaderTerm = max(m.leaderTerm, term)
}

func (m *metrics) countActivity(before, after fsm.Activity) {
	m.tokensIssued.Add(float64(after.TokensIssued - before.TokensIssued))
	m.tokensEnforced.Add(float64(after.TokensEnforced - before.TokensEnforced))
	m.leasesExpired.Add(float64(after.LeasesExpired - before.LeasesExpired))
}

func (m *metrics) histogram(name, help string) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: LatencyBuckets()})
	m.all = append(m.all, h)
	return h
}

func (m *metrics) counter(name, help string) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	m.all = append(m.all, c)
	return c
}

func (m *metrics) gauge(name, help string, value func() float64) {
	m.all = append(m.all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

// flag adds a gauge that is 1 or 0.
func (m *metrics) flag(name, help string, set func() bool) {
	m.gauge(name, help, func() float64 {
		if set() {
			return 1
		}
		return 0
	})
}

func observeSince(h prometheus.Histogram, start time.Time) { h.Observe(time.Since(start).Seconds()) }

// measuredStore is the state machine with its metrics.
type measuredStore struct {
	watchedStore
	members *membership
	metrics *metrics
}

// ApplyBatch counts tokens and leases only on the leader. Every node applies each entry, and does
// so again after a restart.
func (s measuredStore) ApplyBatch(entries []*raft.Log) []any {
	defer observeSince(s.metrics.applies, time.Now())
	before := s.head.Load().Activity
	answers := s.watchedStore.ApplyBatch(entries)
	if s.members.leads() {
		s.metrics.countActivity(before, s.head.Load().Activity)
	}
	return answers
}

// measuredLog measures how long the disk takes to store entries.
type measuredLog struct {
	raft.LogStore
	writes prometheus.Histogram
	recent *recentWrites
}

func (l measuredLog) StoreLogs(entries []*raft.Log) error {
	start := time.Now()
	err := l.LogStore.StoreLogs(entries)
	took := time.Since(start)
	l.writes.Observe(took.Seconds())
	l.recent.add(took)
	return err
}

// IsMonotonic implements raft.MonotonicLogStore. Without it, Raft would leave gaps in the log.
func (l measuredLog) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
