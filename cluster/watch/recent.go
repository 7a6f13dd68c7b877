package watch

import (
	"cmp"
	"slices"
	"sync"

	"github.com/fencekv/fencekv/fsm"
)

// recentEvents holds the newest events of the store. It has every change above the revision start.
type recentEvents struct {
	mu     sync.Mutex
	events []*Event // in order of revision
	bytes  int64
	start  uint64
	newest uint64 // revision of the store
	reset  error  // reason of a reset that the watchers have yet to hear of; nil if there was none

	grown sync.Cond // with mu, when newest has changed

	maxEvents int
	maxBytes  int64
}

// add appends events, and drops the oldest ones if there are too many. Callers hold mu.
func (r *recentEvents) add(events []*Event, revision uint64) {
	r.events = append(r.events, events...)
	for _, e := range events {
		r.bytes += e.size()
	}
	dropped := 0
	for len(r.events)-dropped > r.maxEvents || r.bytes > r.maxBytes {
		e := r.events[dropped]
		r.events[dropped] = nil // frees the event; the array itself lives until append replaces it
		r.bytes -= e.size()
		r.start = e.Revision
		dropped++
	}
	r.events = r.events[dropped:]
	r.newest = revision
	r.grown.Broadcast()
}

// restart drops all events, because the store came to revision without them.
func (r *recentEvents) restart(revision uint64, reason error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events, r.bytes, r.start, r.newest, r.reset = nil, 0, revision, revision, reason
	r.grown.Broadcast()
}

// erase does what Hub.Erase promises.
func (r *recentEvents) erase(key string, before uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, e := range slices.Backward(r.events) {
		if e.Revision >= before || !slices.ContainsFunc(e.Changes, func(c fsm.Change) bool { return c.Key == key }) {
			continue
		}
		for _, dropped := range r.events[:i+1] {
			r.bytes -= dropped.size()
		}
		clear(r.events[:i+1])
		r.events, r.start = r.events[i+1:], e.Revision
		return
	}
}

// after returns the events after revision. Callers hold mu.
func (r *recentEvents) after(revision uint64) []*Event {
	return slices.Clone(r.events[r.countUpTo(revision):])
}

// between does what Hub.Recent promises. It waits for the moment by which a state is visible before its events.
func (r *recentEvents) between(after, upTo uint64) ([]*Event, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.newest < upTo {
		r.grown.Wait()
	}
	if after < r.start {
		return nil, false
	}
	return slices.Clone(r.events[r.countUpTo(after):r.countUpTo(upTo)]), true
}

// countUpTo returns how many events are not newer than revision. Callers hold mu.
func (r *recentEvents) countUpTo(revision uint64) int {
	n, _ := slices.BinarySearchFunc(r.events, revision+1, func(e *Event, want uint64) int {
		return cmp.Compare(e.Revision, want)
	})
	return n
}
