// Package metrics has the numbers that Prometheus reads from a node.
package metrics

import (
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Set are the numbers that Prometheus reads from a node. The code that answers requests
// updates the counters. The gauges are read from the node for each scrape.
type Set struct {
	Registry  *prometheus.Registry
	Requests  *prometheus.HistogramVec
	refusals  *prometheus.CounterVec
	Replays   prometheus.Counter
	problems  *prometheus.CounterVec
	WatchEnds *prometheus.CounterVec
	Scrape    http.Handler

	WatchEvents prometheus.Counter
	LateWrites  prometheus.Counter
	Configs     Configs
}

// Node is the part of a node that is measured.
type Node interface {
	Status() cluster.Status
	Stale() (*fsm.State, time.Duration)
	IsLeader() bool
	RequestWindow() time.Duration
	BackupStatus() *cluster.BackupStatus
	Metrics() []prometheus.Collector
}

// Config has the fields of httpapi.Config that have metrics.
type Config struct {
	Node            Node
	DroppedLogLines func() uint64
	AuditLog        interface{ Dropped() uint64 }
	CertificateEnds map[string]func() time.Time
	Insecure        bool
}

// New returns the metrics of a node and its gate.
func New(cfg *Config, gate *admit.Gate) *Set {
	m := &Set{
		Registry: prometheus.NewRegistry(),
		Requests: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "fencekv_request_duration_seconds", Help: "Time to respond to a client. Watches, long polls and acquires that may wait are left out.",
			Buckets: cluster.LatencyBuckets(),
		}, []string{"method", "route"}),
		refusals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_refusals_total", Help: "Changes that were refused. Only one node counts each refusal.",
		}, []string{"code"}),
		Replays: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fencekv_replays_total", Help: "Resent requests that got their first response again.",
		}),
		problems: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_problems_total", Help: "Responses that report a problem.",
		}, []string{"code"}),
		WatchEnds: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_watch_ends_total", Help: "Watches that this node ended.",
		}, []string{"code"}),
		WatchEvents: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fencekv_watch_events_total", Help: "Events with changes sent to watches.",
		}),
		LateWrites: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "fencekv_late_writes_total", Help: "Writes that were refused because their token was not valid for the key. Only one node counts and logs each.",
		}),
	}
	m.Configs = newConfigs(m.Registry, gate)
	// Prometheus sees no increase in a series that begins at 1.
	for _, info := range wire.Codes() {
		m.problems.WithLabelValues(string(info.Code))
		if isRefusal(info) {
			m.refusals.WithLabelValues(string(info.Code))
		}
	}
	m.Registry.MustRegister(cfg.Node.Metrics()...)
	dropped := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "fencekv_log_lines_dropped_total", Help: "Log lines that were dropped because nothing read the log.",
	}, func() float64 { return float64(cfg.DroppedLogLines()) })
	if cfg.AuditLog != nil {
		m.Registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "fencekv_audit_lines_dropped_total", Help: "Lines missing in the audit log, because it could not be written fast enough.",
		}, func() float64 { return float64(cfg.AuditLog.Dropped()) }))
	}
	m.Registry.MustRegister(
		gate.Metrics(), m.Requests, m.refusals, m.Replays, m.problems, m.WatchEnds, m.WatchEvents, m.LateWrites, dropped, nodeCollector{cfg.Node, gate}, policyCollector{cfg.Node},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	m.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "fencekv_insecure", Help: "1 if the node serves a network with --insecure-allow-plaintext.",
	}, func() float64 { return map[bool]float64{true: 1}[cfg.Insecure] }))
	for port, ends := range cfg.CertificateEnds {
		m.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fencekv_certificate_end_timestamp_seconds", Help: "When the certificate of a port expires.",
			ConstLabels: prometheus.Labels{"port": port},
		}, func() float64 { return float64(ends().Unix()) }))
	}
	costly := prometheus.NewRegistry() // Summarize leaves it out
	costly.MustRegister(treeCollector{cfg.Node}, jobCollector{cfg.Node})
	m.Scrape = promhttp.HandlerFor(prometheus.Gatherers{m.Registry, costly}, promhttp.HandlerOpts{DisableCompression: true})
	return m
}

// ObserveRequest measures a call, unless the caller asked to wait or another node measures it.
func (m *Set) ObserveRequest(c *call.Call, method, route string, start time.Time) {
	if c.Ticket.Waiting() == admit.NotWaiting && call.ForwardedBy(c.Request) == "" {
		m.Requests.WithLabelValues(method, route).Observe(time.Since(start).Seconds())
	}
}

// CountProblem counts an answer that reports a problem. It is also a refusal if the caller wanted a
// change and did not get it. That leaves out reads, dry runs, and resends of a write that took effect.
func (m *Set) CountProblem(r *http.Request, p *problem.Problem, info wire.CodeInfo) {
	m.problems.WithLabelValues(string(info.Code)).Inc()
	if isRefusal(info) && call.Mutates(r.Method) && !call.IsDryRun(r) && p.Facts.Applied == nil {
		m.refusals.WithLabelValues(string(info.Code)).Inc()
	}
}

// isRefusal reports whether a code means that a rule or limit forbids a request. The other codes
// mean that the cluster failed to decide.
func isRefusal(info wire.CodeInfo) bool {
	return info.Status < http.StatusInternalServerError || info.Code == wire.CodeStorageLow
}

// gauge is one number of a node.
type gauge struct {
	desc  *prometheus.Desc
	value func(s sample) float64
}

// sample is what a node knows at the moment of a scrape.
type sample struct {
	state     *fsm.State
	counts    fsm.Counts
	term      uint64
	applied   uint64
	commit    uint64
	leads     bool
	contact   float64 // seconds since the last sign of the leader
	age       time.Duration
	free      uint64
	low       bool
	encrypted bool
	requests  int64
	bodies    int64
	lists     int64
	watchers  int64
	window    float64
	stuck     int // rollouts, like continued
	continued int
}

func (s sample) ageSeconds() float64 {
	if s.age == cluster.UnknownAge {
		return math.Inf(1)
	}
	return s.age.Seconds()
}

func newGauge(name, help string, value func(s sample) float64) gauge {
	return gauge{prometheus.NewDesc("fencekv_"+name, help, nil, nil), value}
}

func gauges() []gauge {
	return []gauge{
		newGauge("revision", "Newest revision of the store.", func(s sample) float64 { return float64(s.state.Revision()) }),
		newGauge("token", "Newest fencing token issued.", func(s sample) float64 { return float64(s.state.Token()) }),
		newGauge("floor", "Tokens below this one are stale everywhere.", func(s sample) float64 { floor, _ := s.state.Floor(); return float64(floor) }),
		newGauge("epoch", "Current epoch. It rises with each restore.", func(s sample) float64 { return float64(s.state.Epoch()) }),
		newGauge("keys", "Keys that exist.", func(s sample) float64 { return float64(s.counts.Keys) }),
		newGauge("ttl_keys", "Keys with a TTL, such as registered servers.", func(s sample) float64 { return float64(s.counts.Lifetimes) }),
		newGauge("tombstones", "Deleted keys that are still known.", func(s sample) float64 { return float64(s.counts.Tombstones) }),
		newGauge("fences", "Resources whose tokens are known.", func(s sample) float64 { return float64(s.counts.Fences) }),
		newGauge("locks", "Locks held. Each has one lease.", func(s sample) float64 { return float64(s.counts.Locks) }),
		newGauge("locks_limit", "Most locks that can be held.", func(sample) float64 { return fsm.MaxLocks }),
		newGauge("waiters", "Acquires in queues.", func(s sample) float64 { return float64(s.counts.Waiters) }),
		newGauge("waiters_limit", "Most acquires that can be in queues.", func(sample) float64 { return fsm.MaxWaitersTotal }),
		newGauge("sweeps", "Pieces of work that were too large for one log entry, and continue in later ones.", func(s sample) float64 { return float64(len(slices.Collect(s.state.Sweeps()))) }),
		newGauge("rollouts_stuck", "Rollouts whose pipeline has ended without finishing or undoing them, and that no node continues.", func(s sample) float64 { return float64(s.stuck) }),
		newGauge("rollouts_continued", "Rollouts that a node continues, because their pipeline is gone.", func(s sample) float64 { return float64(s.continued) }),
		newGauge("request_records", "Request records kept.", func(s sample) float64 { return float64(s.counts.Requests) }),
		newGauge("request_records_limit", "Most request records that can be kept.", func(s sample) float64 { return float64(s.state.RecordLimit()) }),
		newGauge("request_hashes", "Requests whose record has gone before the end of their window.", func(s sample) float64 { return float64(s.state.RequestHashCount()) }),
		newGauge("request_window_seconds", "For how long the resend of a new request does not run again.", func(s sample) float64 { return s.window }),
		newGauge("size_bytes", "Size of the store, as limited by size_limit_bytes.", func(s sample) float64 { return float64(s.counts.Bytes) }),
		newGauge("size_limit_bytes", "Size at which the store refuses writes that make it grow (--max-size). Act before size_bytes reaches 80 % of it. From then on, fencekv doctor says whether keys, retained values, fences or waiters fill the store.", func(s sample) float64 { return float64(s.state.Settings().MaxSize) }),
		newGauge("raft_term", "Raft term.", func(s sample) float64 { return float64(s.term) }),
		newGauge("raft_applied_index", "Newest log entry applied here.", func(s sample) float64 { return float64(s.applied) }),
		newGauge("raft_commit_index", "Newest log entry known to be committed.", func(s sample) float64 { return float64(s.commit) }),
		newGauge("raft_leads", "1 if this node leads.", func(s sample) float64 { return map[bool]float64{true: 1}[s.leads] }),
		newGauge("raft_last_contact_seconds", "Time since the last sign of the leader. 0 on the leader.", func(s sample) float64 { return s.contact }),
		newGauge("age_seconds", "Time since the node last had applied everything that was committed. +Inf if it never had since its start.", sample.ageSeconds),
		newGauge("storage_free_bytes", "Free disk space for the data directory.", func(s sample) float64 { return float64(s.free) }),
		newGauge("storage_low", "1 if storage_free_bytes is below --storage-low, or the disk has no space for the log.", func(s sample) float64 { return map[bool]float64{true: 1}[s.low] }),
		newGauge("storage_encrypted", "1 if the data directory is encrypted.", func(s sample) float64 { return map[bool]float64{true: 1}[s.encrypted] }),
		newGauge("http_requests_in_flight", "HTTP requests that are being handled.", func(s sample) float64 { return float64(s.requests) }),
		newGauge("watchers", "Open watches and long polls.", func(s sample) float64 { return float64(s.watchers) }),
		newGauge("watchers_limit", "Most watches and long polls that can be open.", func(sample) float64 { return admit.MaxWatchers }),
		newGauge("http_body_bytes", "Memory for request bodies.", func(s sample) float64 { return float64(s.bodies) }),
		newGauge("http_list_bytes", "Most memory that old states may take, because callers read lists from them page by page.", func(s sample) float64 { return float64(s.lists) }),
	}
}

var (
	backupTime      = prometheus.NewDesc("fencekv_backup_last_success_timestamp_seconds", "When this node made its latest good backup. With --backup-command, only copied ones count. 0 before the first.", nil, nil)
	backupSize      = prometheus.NewDesc("fencekv_backup_bytes", "Size of the latest backup that this node made.", nil, nil)
	backupEncrypted = prometheus.NewDesc("fencekv_backup_encrypted", "1 if this node encrypts its backups, otherwise 0.", nil, nil)
	backupFailures  = prometheus.NewDesc("fencekv_backup_failures_total", "Backups that this node failed to make.", nil, nil)
	clockSteps      = prometheus.NewDesc("fencekv_clock_steps_total", "Times that the wall clock jumped by half a second or more.", nil, nil)
	snapshotFails   = prometheus.NewDesc("fencekv_snapshot_failures_total", "Snapshots that failed. The log grows until one succeeds.", nil, nil)
	buildInfo       = prometheus.NewDesc("fencekv_build_info", "1, with the version of the binary.", []string{"version"}, nil)
)

// nodeCollector reads the numbers of a node for each scrape.
type nodeCollector struct {
	node Node
	gate *admit.Gate
}

// Describe implements prometheus.Collector.
func (nodeCollector) Describe(to chan<- *prometheus.Desc) {
	for _, g := range gauges() {
		to <- g.desc
	}
	for _, desc := range []*prometheus.Desc{backupTime, backupSize, backupEncrypted, backupFailures, clockSteps, snapshotFails, buildInfo} {
		to <- desc
	}
}

// Collect implements prometheus.Collector.
func (c nodeCollector) Collect(to chan<- prometheus.Metric) {
	status := c.node.Status()
	state, age := c.node.Stale()
	used := c.gate.Usage()
	s := sample{
		state: state, counts: state.Counts(), term: status.Term, applied: status.AppliedIndex, commit: status.CommitIndex,
		leads: c.node.IsLeader(), contact: status.LastContact.Seconds(), age: age, free: status.FreeSpace, low: status.StorageLow,
		encrypted: status.EncryptedTo != "",
		requests:  used.Requests, bodies: used.BodyBytes, lists: used.ListBytes, watchers: used.Watchers,
		window: c.node.RequestWindow().Seconds(),
	}
	s.stuck, s.continued = rollouts.CountStuck(state)
	for _, g := range gauges() {
		to <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, g.value(s))
	}
	to <- prometheus.MustNewConstMetric(buildInfo, prometheus.GaugeValue, 1, status.Build)
	to <- prometheus.MustNewConstMetric(snapshotFails, prometheus.CounterValue, float64(status.SnapshotFailures))
	to <- prometheus.MustNewConstMetric(clockSteps, prometheus.CounterValue, float64(status.ClockSteps.Count))
	if b := c.node.BackupStatus(); b != nil {
		last := 0.0
		if !b.Last.IsZero() {
			last = float64(b.Last.UnixMilli()) / 1000
		}
		to <- prometheus.MustNewConstMetric(backupTime, prometheus.GaugeValue, last)
		to <- prometheus.MustNewConstMetric(backupSize, prometheus.GaugeValue, float64(b.Bytes))
		encrypted := 0.0
		if b.Encrypted {
			encrypted = 1
		}
		to <- prometheus.MustNewConstMetric(backupEncrypted, prometheus.GaugeValue, encrypted)
		to <- prometheus.MustNewConstMetric(backupFailures, prometheus.CounterValue, float64(b.Failures))
	}
}

func prefixDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("fencekv_prefix_"+name, help, []string{"prefix"}, nil)
}

var (
	prefixBytes      = prefixDesc("bytes", "Size of the keys under a prefix with a policy, history included.")
	prefixKeys       = prefixDesc("keys", "Keys under a prefix with a policy.")
	prefixBytesLimit = prefixDesc("bytes_limit", "Quota of bytes of a prefix, if it has one.")
	prefixKeysLimit  = prefixDesc("keys_limit", "Quota of keys of a prefix, if it has one.")

	prefixLockBytes      = prefixDesc("lock_bytes", "Size of the locks, fences and waiters under a prefix with a quota.")
	prefixLockBytesLimit = prefixDesc("lock_bytes_limit", "Size from which a prefix with a quota gets no locks on new names.")

	prefixRolloutBytes      = prefixDesc("rollout_bytes", "Size of the reports, turns and rollout records of a prefix with a quota.")
	prefixRolloutBytesLimit = prefixDesc("rollout_bytes_limit", "Size from which a prefix with a quota gets no new reports.")
)

// policyCollector reads the usage of each policy for each scrape.
type policyCollector struct{ node Node }

// Describe implements prometheus.Collector.
func (policyCollector) Describe(to chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{prefixBytes, prefixKeys, prefixBytesLimit, prefixKeysLimit, prefixLockBytes, prefixLockBytesLimit, prefixRolloutBytes, prefixRolloutBytesLimit} {
		to <- desc
	}
}

// Collect implements prometheus.Collector.
func (c policyCollector) Collect(to chan<- prometheus.Metric) {
	state, _ := c.node.Stale()
	for p := range state.Policies() {
		send := func(desc *prometheus.Desc, n int64) {
			to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), p.Prefix)
		}
		send(prefixBytes, p.Usage.Bytes)
		send(prefixKeys, p.Usage.Keys)
		if p.MaxBytes > 0 {
			send(prefixBytesLimit, p.MaxBytes)
		}
		if p.MaxKeys > 0 {
			send(prefixKeysLimit, p.MaxKeys)
		}
		if limit := state.MaxLockBytes(p); limit > 0 {
			send(prefixLockBytes, p.LockBytes)
			send(prefixLockBytesLimit, limit)
			send(prefixRolloutBytes, p.RolloutBytes)
			send(prefixRolloutBytesLimit, limit)
		}
	}
}
