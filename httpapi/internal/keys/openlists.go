package keys

import (
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
)

const (
	// listIdleTime is how long callers have to ask for the next page of a list.
	listIdleTime = 30 * time.Second
	// listOverhead is what an open list counts apart from its keys.
	listOverhead = 16 << 10
	// listCheckInterval is the time between two checks whether open lists can be dropped.
	listCheckInterval = time.Second
)

// openLists holds the states from which callers read lists page by page.
//
// The newest state has only a few earlier values of each key. If a key is written all the time,
// the value that the next page needs is soon gone, and nobody could read the prefix.
//
// A list keeps only the keys of its state, and shares with later states whatever has not changed.
// So each list counts the memory that the next one lacks, and the last one what the newest state
// lacks. If the sum is too much, the oldest list is dropped. Its caller may then get "compacted"
// and has to start again.
type openLists struct {
	node stateSource
	gate *admit.Gate

	timer *time.Timer // calls check

	mu    sync.Mutex  // guards the field below
	lists []*openList // the oldest state first
}

// stateSource has the newest state of a node.
type stateSource interface {
	Stale() (*fsm.State, time.Duration)
}

// NewOpenLists returns the lists of a node, whose memory counts at gate.
func NewOpenLists(node stateSource, gate *admit.Gate) *openLists {
	o := &openLists{node: node, gate: gate}
	o.timer = time.AfterFunc(listCheckInterval, o.check)
	return o
}

// openList is a list that one or more callers are reading.
type openList struct {
	revision uint64     // which the callers read
	state    *fsm.State // has all values of that revision
	lastPage time.Time

	unshared int64  // bytes of state that a later one lacks
	against  uint64 // the index of that later state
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
	if l != nil {
		l.lastPage = time.Now()
		return
	}
	l = &openList{revision: revision, state: state.OnlyKeys(), lastPage: time.Now(), against: state.Index()}
	place := len(o.lists)
	for place > 0 && o.lists[place-1].state.Index() > state.Index() {
		place--
	}
	o.lists = slices.Insert(o.lists, place, l)
	o.drop()
	o.timer.Reset(listCheckInterval)
}

// check drops lists while nobody opens one.
func (o *openLists) check() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.drop(); len(o.lists) > 0 {
		o.timer.Reset(listCheckInterval)
	}
}

// drop drops the lists that nobody reads any more, and the oldest ones while all together take too
// much memory. Callers hold mu.
func (o *openLists) drop() {
	o.lists = slices.DeleteFunc(o.lists, func(l *openList) bool { return time.Since(l.lastPage) > listIdleTime })
	if len(o.lists) == 0 {
		o.gate.HoldLists(0)
		return
	}
	later, _ := o.node.Stale()
	limit := o.gate.ListLimit()
	var held int64
	for i, l := range slices.Backward(o.lists) {
		bytes := listOverhead + l.measure(later, limit)
		if held+bytes > limit {
			o.lists = slices.Delete(o.lists, 0, i+1)
			break
		}
		held += bytes
		later = l.state
	}
	o.gate.HoldLists(held)
}

// measure returns the memory that l takes beyond a later state, or some number above limit.
func (l *openList) measure(later *fsm.State, limit int64) int64 {
	if l.against != later.Index() {
		l.against = later.Index()
		l.unshared = l.state.UnsharedKeyBytes(later, limit)
	}
	return l.unshared
}
