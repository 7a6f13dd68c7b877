package schema

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/jobs"
	doc "github.com/fencekv/fencekv/internal/text/document"
)

// The record of a job is no configuration, so schemas leave it out. But a content type must not be a way around
// them. So a record is still checked if it has an ordinary name that its schema describes.

// isJobRecord is false below Level5, where other nodes would find the tree invalid, and refuse all its writes.
func isJobRecord(state *fsm.State, contentType string) bool {
	return state.Level() >= fsm.Level5 && doc.IsJobRecord(contentType)
}

// hasRecordName reports whether key is where the lock of a prefix keeps its record.
func hasRecordName(key string) bool { return jobs.LockOf(key) != key }

// dropJobRecords removes the records that a tree schema must not see.
func (d *document) dropJobRecords(top place) {
	d.keys = slices.DeleteFunc(d.keys, func(k doc.Key) bool {
		return d.jobs[k.Name] && (hasRecordName(d.prefix+k.Name) || !top.describes(k.Name, d.work) && !top.hasValueAbove(k.Name, d.work))
	})
}
