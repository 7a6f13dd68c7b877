package client

import (
	"slices"

	"github.com/fencekv/fencekv/internal/text/document"
)

// treeMarks tell whether two Trees differ, without keeping their keys.
type treeMarks struct {
	jobs, others keysMark
	held         []uint64
}

// keysMark changes with each write or delete of some keys.
type keysMark struct{ count, revisions uint64 }

func marksOf(t *Tree) *treeMarks {
	m := &treeMarks{held: slices.Clone(t.Held)}
	for _, k := range t.Keys {
		mark := &m.others
		if document.IsJobRecord(k.ContentType) {
			mark = &m.jobs
		}
		mark.count++
		mark.revisions += k.Revision
	}
	return m
}

// differsOnlyInJobs reports whether only the records of jobs have changed since earlier, which may be nil.
func (m *treeMarks) differsOnlyInJobs(earlier *treeMarks) bool {
	return earlier != nil && m.jobs != earlier.jobs && m.others == earlier.others && slices.Equal(m.held, earlier.held)
}
