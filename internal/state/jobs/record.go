// Package jobs has the rule by which a job runs once for each period or run number, and the record
// that the rule reads.
//
// The record is an ordinary key that the job's lock covers. Holders write it with their token, so the
// store needs to know nothing of jobs. Nodes only read it, for their metrics.
//
// The Java client has the same rule, but knows no commits. Both pass test/clients/contract/jobs.json.
package jobs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/text/document"
)

// ContentType declares that a key is a Record.
const ContentType = document.JobType

// recordName is the name of the record under a lock on a prefix.
const recordName = "@job"

// RecordKey returns the key of the record for a lock. A lock on a key covers only that key.
func RecordKey(lock string) string {
	if strings.HasSuffix(lock, "/") {
		return lock + recordName
	}
	return lock
}

// LockOf is the reverse of RecordKey.
func LockOf(key string) string {
	if strings.HasSuffix(key, "/"+recordName) {
		return strings.TrimSuffix(key, recordName)
	}
	return key
}

// Record is what the store remembers of a job. Apart from periods, its times are those of the cluster.
type Record struct {
	Newest      Run       `json:"newest"`
	LastSuccess *Run      `json:"lastSuccess,omitempty"`
	OverdueAt   time.Time `json:"overdueAt,omitzero"` // unless a run succeeds before
}

// The states of a Run.
const (
	Running = "running" // or its holder has died
	Done    = "done"
	Failed  = "failed"
)

// Run is the latest attempt at one period or number.
type Run struct {
	Number uint64 `json:"number,omitempty"`
	Commit string `json:"commit,omitempty"` // that Number stands for, if it is known
	Period

	State        string    `json:"state"`
	Failure      string    `json:"failure,omitempty"`
	Attempt      int64     `json:"attempt"`
	Holder       string    `json:"holder"`
	Token        uint64    `json:"token"`
	StartedAt    time.Time `json:"startedAt"`
	EndedAt      time.Time `json:"endedAt,omitzero"`
	MaxRuntimeMs int64     `json:"maxRuntimeMs,omitempty"`
}

// ID returns the number, or the start of the period.
func (r *Run) ID() string {
	if r.Number != 0 {
		return fmt.Sprint(r.Number)
	}
	return r.From.Format(time.RFC3339)
}

func (r *Run) isValid() bool {
	hasPeriod := r.LengthMs > 0 && !r.From.IsZero() && r.Until.After(r.From)
	return (r.Number != 0) != hasPeriod && !r.StartedAt.IsZero() && (r.State == Running || r.State == Done || r.State == Failed)
}

// Parse reads the value of a key that has ContentType. Its error doesn't quote the value.
func Parse(value []byte) (*Record, error) {
	var r Record
	if json.Unmarshal(value, &r) != nil || !r.Newest.isValid() || r.LastSuccess != nil && !r.LastSuccess.isValid() {
		return nil, errors.New("the record is damaged")
	}
	return &r, nil
}

// Encode returns the value to store.
func (r *Record) Encode() []byte {
	value, _ := json.Marshal(r) // it fails only for years beyond 9999, and such periods are refused
	return value
}

// Started returns the record after run has started. before is nil for a job's first run. overdueAfter is 0
// for a job that is never overdue.
func Started(before *Record, run Run, overdueAfter time.Duration) *Record {
	var r Record
	run.State, run.Attempt = Running, 1
	if before != nil {
		r = *before
		if order, comparable := compare(&run, &r.Newest); comparable && order == 0 {
			run.Attempt += r.Newest.Attempt
			run.Commit = cmp.Or(run.Commit, r.Newest.Commit)
			if run.LengthMs == r.Newest.LengthMs {
				run.Period = r.Newest.Period // the run keeps its ID in another time zone
			}
		}
	}
	r.Newest = run
	if r.OverdueAt.IsZero() && overdueAfter > 0 { // a job that never succeeds is overdue, too
		r.OverdueAt = run.StartedAt.Add(overdueAfter)
	}
	return &r
}

// Succeeded returns the record after its newest run has succeeded.
func (r Record) Succeeded(at time.Time, overdueAfter time.Duration) *Record {
	r.Newest.State, r.Newest.EndedAt = Done, at
	r.LastSuccess, r.OverdueAt = new(r.Newest), time.Time{}
	if overdueAfter > 0 {
		r.OverdueAt = at.Add(overdueAfter)
	}
	return &r
}

// FailedWith returns the record after its newest run has failed.
func (r Record) FailedWith(at time.Time, failure string) *Record {
	r.Newest.State, r.Newest.EndedAt, r.Newest.Failure = Failed, at, failure
	return &r
}
