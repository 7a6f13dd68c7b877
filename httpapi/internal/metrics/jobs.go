package metrics

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

// maxJobs limits the jobs that have series. Those that need attention come first.
const maxJobs = 100

var (
	jobCount       = prometheus.NewDesc("fencekv_jobs", "Locks with the record of a job. Only the worst 100 have series.", nil, nil)
	jobLastSuccess = prometheus.NewDesc("fencekv_job_last_success_timestamp_seconds", "When a run of the job last succeeded. 0 before the first.", []string{"lock"}, nil)
	jobHeld        = prometheus.NewDesc("fencekv_job_held_seconds", "For how long the newest run has held the job's lock. 0 if it no longer does.", []string{"lock"}, nil)
	jobProblem     = prometheus.NewDesc("fencekv_job_problem", "1 for each problem that the job has, and 0 for the others.", []string{"lock", "problem"}, nil)
)

// jobCollector says how the jobs of lock --once-per and --run are doing. It walks over all fences, because a
// record keeps that of its lock, even through a restore.
type jobCollector struct{ node Node }

// Describe implements prometheus.Collector.
func (jobCollector) Describe(to chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{jobCount, jobLastSuccess, jobHeld, jobProblem} {
		to <- desc
	}
}

// Collect implements prometheus.Collector.
func (c jobCollector) Collect(to chan<- prometheus.Metric) {
	s, _ := c.node.Stale()
	worst, count := worstJobs(s, expiry.ClockOf(c.node).Now())
	to <- prometheus.MustNewConstMetric(jobCount, prometheus.GaugeValue, float64(count))
	for _, job := range worst {
		last := 0.0
		if job.Record != nil && job.Record.LastSuccess != nil {
			last = float64(job.Record.LastSuccess.EndedAt.UnixMilli()) / 1000
		}
		to <- prometheus.MustNewConstMetric(jobLastSuccess, prometheus.GaugeValue, last, job.Lock)
		to <- prometheus.MustNewConstMetric(jobHeld, prometheus.GaugeValue, float64(job.HeldMs)/1000, job.Lock)
		for _, problem := range jobs.Problems() {
			has := slices.Contains(job.Problems, problem)
			to <- prometheus.MustNewConstMetric(jobProblem, prometheus.GaugeValue, map[bool]float64{true: 1}[has], job.Lock, problem)
		}
	}
}

// maxRecordBytes is several times the size of any record that a client writes. A scrape parses no larger ones.
const maxRecordBytes = 32 << 10

// worstJobs returns up to maxJobs jobs, and the number of all.
func worstJobs(s *fsm.State, now time.Time) (worst []jobs.Status, count int) {
	trim := func() {
		slices.SortStableFunc(worst, func(a, b jobs.Status) int { return cmp.Compare(rankOf(a), rankOf(b)) })
		worst = worst[:min(len(worst), maxJobs)]
	}
	for f := range s.ScanFences() {
		key := jobs.RecordKey(f.Resource)
		e := s.Entry(key)
		if e == nil || e.Now.ContentType != jobs.ContentType || jobs.LockOf(key) != f.Resource {
			continue
		}
		var hold jobs.Hold
		if l := f.Lock; l != nil {
			hold = jobs.Hold{Token: l.Token, For: time.Duration(s.ClockMs()-l.GrantedMs) * time.Millisecond, TTL: time.Duration(l.TTLMs) * time.Millisecond}
		}
		count++
		if worst = append(worst, jobs.StatusOf(f.Resource, e.Now.Data[:min(len(e.Now.Data), maxRecordBytes)], hold, now)); len(worst) == 4*maxJobs {
			trim()
		}
	}
	trim()
	return worst, count
}

// rankOf is lowest for the worst problem.
func rankOf(job jobs.Status) int {
	if len(job.Problems) == 0 {
		return len(jobs.Problems())
	}
	return slices.Index(jobs.Problems(), job.Problems[0])
}
