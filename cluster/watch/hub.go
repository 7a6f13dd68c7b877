package watch

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/fencekv/fencekv/fsm"
)

// Config configures a Hub.
type Config struct {
	// State returns a state with everything that was published before the call. Required.
	State func() *fsm.State

	MaxEvents int   // most recent events kept; default 16,384
	MaxBytes  int64 // about how many bytes they may use; default 64 MiB
}

// audience holds the watchers of one prefix.
type audience struct {
	watchers map[*Watcher]struct{}
	newest   uint64 // revision of the newest event that they got
}

// maxHistoryReads is how many watchers may read old changes from the whole store at the same time.
// The others wait.
const maxHistoryReads = 2

// Hub delivers the changes that a node applies to the watchers of their keys.
//
// Publish only appends to the recent events, so watchers don't delay writes. A goroutine delivers
// the events, and runs only while there are any. A watcher that falls behind the recent events is
// ended, so slow watchers use no extra memory.
type Hub struct {
	state        func() *fsm.State
	recent       recentEvents
	delivering   bool // the goroutine is running; guarded by recent.mu
	watchers     atomic.Int64
	delivered    atomic.Uint64 // all events up to this revision are in the queues of their watchers
	historyReads chan struct{} // holds a value for each read of old changes

	mu       sync.Mutex // guards the fields below, and is held while events are delivered
	byPrefix map[string]*audience
	lengths  [fsm.MaxKeyBytes + 1]int // number of prefixes in byPrefix of each length
	longest  int                      // length of the longest prefix there ever was
}

// NewHub returns a hub for an empty store.
func NewHub(c Config) *Hub {
	if c.MaxEvents == 0 {
		c.MaxEvents = 16_384
	}
	if c.MaxBytes == 0 {
		c.MaxBytes = 64 << 20
	}
	h := &Hub{
		state: c.State, recent: recentEvents{maxEvents: c.MaxEvents, maxBytes: c.MaxBytes},
		byPrefix: make(map[string]*audience), historyReads: make(chan struct{}, maxHistoryReads),
	}
	h.recent.grown.L = &h.recent.mu
	return h
}

// Publish adds events in order of revision. revision is the store's revision after them. It does
// not wait for watchers. Only one goroutine may call Publish and Reset.
func (h *Hub) Publish(events []*Event, revision uint64) {
	h.recent.mu.Lock()
	h.recent.add(events, revision)
	h.recent.mu.Unlock()
	h.startDelivery()
}

// Recent returns the events after a revision and up to another, which the store must have reached. It returns false if
// the hub no longer has them all. Unlike Watch, it never reads the state.
func (h *Hub) Recent(after, upTo uint64) ([]*Event, bool) { return h.recent.between(after, upTo) }

// Reset ends all watches with reason, because the store came to revision without events.
func (h *Hub) Reset(revision uint64, reason error) {
	h.recent.restart(revision, reason)
	h.startDelivery()
}

// Erase drops the recent events up to the newest one that has a value of key from before a revision. A watch
// from before that event then has to read the state.
func (h *Hub) Erase(key string, before uint64) { h.recent.erase(key, before) }

// Wake makes all watchers ready, though there may be no new events for them.
func (h *Hub) Wake() {
	go func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, readers := range h.byPrefix {
			for w := range readers.watchers {
				w.signal()
			}
		}
	}()
}

// startDelivery starts the goroutine that delivers events, unless it is running or nobody watches.
func (h *Hub) startDelivery() {
	h.recent.mu.Lock()
	defer h.recent.mu.Unlock()
	if h.delivering || h.watchers.Load() == 0 {
		return
	}
	h.delivering = true
	go func() {
		for h.deliverNew() {
		}
	}()
}

// deliverNew delivers the new events. It returns false if there were none, and the goroutine then
// ends.
func (h *Hub) deliverNew() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.recent.mu.Lock()
	if h.recent.newest == h.delivered.Load() && h.recent.reset == nil {
		h.delivering = false
		h.recent.mu.Unlock()
		return false
	}
	h.recent.mu.Unlock()
	h.deliver()
	return true
}

// deliver puts the new events into the queues of their watchers. Callers hold mu.
func (h *Hub) deliver() {
	h.recent.mu.Lock()
	events, start, newest := h.recent.after(h.delivered.Load()), h.recent.start, h.recent.newest
	endReason := h.recent.reset
	h.recent.reset = nil
	h.recent.mu.Unlock()
	if endReason == nil && start > h.delivered.Load() {
		endReason = ErrSlow // events were dropped before they could be delivered
	}
	if endReason != nil {
		h.endAll(endReason)
	}
	for _, e := range events {
		for _, c := range e.Changes {
			h.deliverChange(e, c.Key, start)
		}
	}
	h.delivered.Store(newest)
}

// deliverChange gives an event to the watchers of every prefix of key, unless they have got it for
// another key. A transaction can change thousands of keys that thousands watch.
func (h *Hub) deliverChange(e *Event, key string, start uint64) {
	for n := 0; n <= min(len(key), h.longest); n++ {
		if h.lengths[n] == 0 {
			continue
		}
		readers := h.byPrefix[key[:n]]
		if readers == nil || readers.newest == e.Revision {
			continue
		}
		readers.newest = e.Revision
		for w := range readers.watchers {
			w.add(e, start)
		}
	}
}

func (h *Hub) endAll(reason error) {
	for _, readers := range h.byPrefix {
		for w := range readers.watchers {
			w.end(reason)
		}
	}
}

// Watch returns a watcher for the changes of keys that start with prefix, after the revision after.
// The store must have reached that revision. The caller must close the watcher.
//
// If the store no longer has all of these changes, the error is ErrCompacted. A watcher that needs
// old changes may have to wait until others have read theirs. It gives up when ctx ends.
func (h *Hub) Watch(ctx context.Context, prefix string, after uint64) (*Watcher, error) {
	return h.watch(ctx, selection{prefix: prefix}, after)
}

// WatchListed is Watch without the keys that clients are not shown, see fsm.IsUnlisted.
func (h *Hub) WatchListed(ctx context.Context, prefix string, after uint64) (*Watcher, error) {
	return h.watch(ctx, selection{prefix: prefix, onlyListed: true}, after)
}

func (h *Hub) watch(ctx context.Context, keys selection, after uint64) (*Watcher, error) {
	w := &Watcher{hub: h, selection: keys, ready: make(chan struct{}, 1), ended: make(chan struct{})}
	h.mu.Lock()
	h.watchers.Add(1)
	h.deliver() // while nobody watched, nobody delivered
	// Events after begin come through the queue. The ones before are read below.
	begin := max(after, h.delivered.Load())
	w.queued, w.last = begin, after
	h.add(w)
	h.mu.Unlock()
	past, history, err := h.past(ctx, keys, after, begin)
	if err != nil {
		w.Close()
		return nil, err
	}
	w.past, w.history = past, history
	if len(past) > 0 {
		w.signal()
	}
	return w, nil
}

// add registers a watcher. Callers hold mu.
func (h *Hub) add(w *Watcher) {
	readers := h.byPrefix[w.prefix]
	if readers == nil {
		readers = &audience{watchers: make(map[*Watcher]struct{})}
		h.byPrefix[w.prefix] = readers
		h.lengths[len(w.prefix)]++
		h.longest = max(h.longest, len(w.prefix))
	}
	readers.watchers[w] = struct{}{}
}

func (h *Hub) remove(w *Watcher) {
	h.mu.Lock()
	defer h.mu.Unlock()
	readers := h.byPrefix[w.prefix]
	delete(readers.watchers, w)
	if len(readers.watchers) == 0 {
		delete(h.byPrefix, w.prefix)
		h.lengths[len(w.prefix)]--
	}
	h.watchers.Add(-1)
}

// past returns the events after the revision after, up to upTo. It takes them from the recent
// events, or if those don't reach back far enough, from the state. Events from the state are not
// shared with other watchers. history is about how many bytes they use, without the values' data.
func (h *Hub) past(ctx context.Context, keys selection, after, upTo uint64) (events []*Event, history int, err error) {
	h.recent.mu.Lock()
	isRecent := after >= h.recent.start
	if isRecent {
		events = h.recent.after(after)
	}
	h.recent.mu.Unlock()
	if !isRecent {
		select {
		case h.historyReads <- struct{}{}:
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		}
		defer func() { <-h.historyReads }()
		changes, complete := keys.changes(h.state(), after)
		if !complete {
			return nil, 0, ErrCompacted
		}
		for i, c := range changes {
			changes[i].Value = new(*c.Value) // or it would keep a whole unpacked entry in memory
		}
		const bytesPerEvent, bytesPerChange = 112, 24 + 80 // a Change and its Value
		events = AppendEvents(nil, changes)
		history = bytesPerEvent*len(events) + bytesPerChange*len(changes)
	}
	matching := events[:0]
	for _, e := range events {
		if e.Revision > upTo {
			break
		}
		if e = e.within(keys); e != nil {
			matching = append(matching, e)
		}
	}
	return matching, history, nil
}
