package rollouts

import (
	"slices"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
)

// changes says when the keys under a prefix last changed.
type changes struct {
	s      *fsm.State
	prefix string

	newest  uint64       // revision of the newest write or delete
	written uint64       // revision of the newest key that exists
	deleted []*fsm.Entry // after that
	ofTree  *fsm.Value   // the newest value or tombstone that is part of the tree; may be nil

	currentMs map[uint64]int64 // see current; nil before its first call
	firstMs   map[uint64]int64 // results of firstAfter
}

func findChanges(s *fsm.State, prefix string) *changes {
	c := &changes{s: s, prefix: prefix, firstMs: map[uint64]int64{}}
	for e := range history.Entries(s, prefix, "") {
		c.newest = max(c.newest, e.Now.Revision)
		if !e.Now.Deleted {
			c.written = max(c.written, e.Now.Revision)
		} else if e.Now.Revision > c.written {
			c.deleted = append(c.deleted, e)
		}
		v, _ := s.TreeValueAt(e, fsm.MaxNumber)
		if v == nil {
			continue
		}
		if c.ofTree == nil || v.Revision > c.ofTree.Revision {
			c.ofTree = v
		}
	}
	c.deleted = slices.DeleteFunc(c.deleted, func(e *fsm.Entry) bool { return e.Now.Revision <= c.written })
	return c
}

// current returns by revision when the values and tombstones were written that the keys have now. Few callers need
// that, and it costs more than all else in findChanges.
func (c *changes) current() map[uint64]int64 {
	if c.currentMs == nil {
		c.currentMs = map[uint64]int64{}
		for e := range history.Entries(c.s, c.prefix, "") {
			c.currentMs[e.Now.Revision] = e.Now.WallMs
			if v, _ := c.s.TreeValueAt(e, fsm.MaxNumber); v != nil { // a value that expires may have followed it
				c.currentMs[v.Revision] = v.WallMs
			}
		}
	}
	return c.currentMs
}

// since reports whether the keys differ from those at a revision. A key that was added and deleted again
// makes no difference, and Follow may never show it. Neither does the deletion of a key whose writes were all held.
func (c *changes) since(revision uint64, held ...uint64) bool {
	if revision >= c.newest {
		return false
	}
	return c.written > revision || slices.ContainsFunc(c.deleted, func(e *fsm.Entry) bool {
		at := revision
		v, kept := e.At(at)
		for ; kept && slices.Contains(held, v.Revision); v, kept = e.At(at) {
			at = v.Revision - 1
		}
		if kept {
			return !v.Deleted
		}
		return e.CreateRevision <= at
	})
}

// maxLookups limits the walks over the keys for firstAfter. Consumers that wait share few revisions.
const maxLookups = 16

// firstAfter returns the time of the oldest kept change after a revision, or 0 if it knows none.
func (c *changes) firstAfter(revision uint64) int64 {
	first, known := c.firstMs[revision]
	if known || len(c.firstMs) == maxLookups {
		return first
	}
	note := func(v *fsm.Value) {
		if v.Revision > revision && (first == 0 || v.WallMs < first) {
			first = v.WallMs
		}
	}
	for e := range history.Entries(c.s, c.prefix, "") {
		note(e.Now)
		for _, v := range e.Earlier {
			note(v)
		}
	}
	c.firstMs[revision] = first
	return first
}
