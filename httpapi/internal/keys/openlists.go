package keys

import (
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
)

const (
	// listIdleTime is how long callers have to ask for the next page of a list.
	listIdleTime = 30 * time.Second
	// listOverhead is about how much memory an open list takes if little was written since: the
	// inner nodes of the state's trees.
	listOverhead = 16 << 10
	// listCheckInterval is the time between two checks whether open lists can be dropped.
	listCheckInterval = time.Second
)

// openLists holds the states from which callers read lists page by page.
//
// The newest state has only a few earlier values of each key. If a key is written all the time,
// the value that the next page needs is soon gone, and nobody could read the prefix.
//
// An old state shares with the newest one whatever has not changed. So all open lists together
// count as much memory as was written since the oldest one was opened. If that is too much,
// the oldest one is dropped. Its caller may then get "compacted" and has to start again.
//
// That is too little if small writes replace large values or packed entries, see
// docs/reference/limits.md. Counting a packed entry for each write would drop lists because of one
// busy key, of which each holds only one entry.
type openLists struct {
	node interface{ Status() cluster.Status }
	gate *admit.Gate

	timer *time.Timer // calls check

	mu    sync.Mutex  // guards the field below
	lists []*openList // the oldest first
}

// NewOpenLists returns the lists of a node, whose memory counts at gate.
func NewOpenLists(node interface{ Status() cluster.Status }, gate *admit.Gate) *openLists {
	o := &openLists{node: node, gate: gate}
	o.timer = time.AfterFunc(listCheckInterval, o.check)
	return o
}

// openList is a list that one or more callers are reading.
type openList struct {
	revision uint64     // which the callers read
	state    *fsm.State // has all values of that revision
	written  int64      // Status.AppliedBytes when the list was opened
	lastPage time.Time
}

// find returns a state that has all values of a revision, or nil if there is no such open list.
// After a restore it finds no list from before: callers must not continue to read what newest has
// replaced. The same goes for values that were erased.
func (o *openLists) find(newest *fsm.State, revision uint64) *fsm.State {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lists = slices.DeleteFunc(o.lists, func(l *openList) bool { return l.state.ErasedIndex() < newest.ErasedIndex() })
	if l := o.list(newest.Epoch(), revision); l != nil {
		return l.state
	}
	return nil
}

// list returns an open list, or nil. Callers hold mu.
func (o *openLists) list(epoch, revision uint64) *openList {
	for _, l := range o.lists {
		if l.revision == revision && l.state.Epoch() == epoch {
			return l
		}
	}
	return nil
}

// keep keeps state for the next page of a list at a revision.
func (o *openLists) keep(state *fsm.State, revision uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := o.list(state.Epoch(), revision)
	if l == nil {
		l = &openList{revision: revision, state: state, written: o.node.Status().AppliedBytes}
		o.lists = append(o.lists, l)
	}
	l.lastPage = time.Now()
	o.drop()
	o.timer.Reset(listCheckInterval)
}

// check drops lists while nobody asks for pages.
func (o *openLists) check() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.drop(); len(o.lists) > 0 {
		o.timer.Reset(listCheckInterval)
	}
}

// drop drops the lists that nobody reads any more, and the oldest ones while all together may take
// too much memory. Callers hold mu.
func (o *openLists) drop() {
	o.lists = slices.DeleteFunc(o.lists, func(l *openList) bool { return time.Since(l.lastPage) > listIdleTime })
	written := o.node.Status().AppliedBytes
	for len(o.lists) > 0 {
		if o.gate.HoldLists(written - o.lists[0].written + int64(len(o.lists))*listOverhead) {
			return
		}
		o.lists = slices.Delete(o.lists, 0, 1)
	}
	o.gate.HoldLists(0)
}
