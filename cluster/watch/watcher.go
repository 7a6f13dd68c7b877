package watch

import "sync"

// Watcher receives the events under one prefix. Only one goroutine may call its methods, except for
// Close.
type Watcher struct {
	selection
	hub     *Hub
	past    []*Event // from before the watch began; the first NewEvents returns them
	history int      // see History
	last    uint64   // revision that the last NewEvents returned

	ready chan struct{} // holds a value if NewEvents may have something new
	ended chan struct{} // closed when the watch has ended
	close sync.Once

	mu        sync.Mutex
	queued    uint64 // events up to this revision are in past or were added to queue
	queue     []*Event
	endReason error // nil while the watch is running
}

// History returns about how many bytes of memory the first events take that no other watcher
// shares.
func (w *Watcher) History() int { return w.history }

// Ready returns a channel that delivers a value when NewEvents may have something new.
func (w *Watcher) Ready() <-chan struct{} { return w.ready }

// ShareReady gives w the Ready channel of another watcher of its hub, so that one goroutine can wait for both.
func (w *Watcher) ShareReady(other *Watcher) {
	w.hub.mu.Lock() // the hub signals only while it holds this
	defer w.hub.mu.Unlock()
	wasReady := len(w.ready) > 0
	w.ready = other.ready
	if wasReady {
		w.signal()
	}
}

// Ended returns a channel that is closed when the watch has ended. NewEvents returns the reason.
func (w *Watcher) Ended() <-chan struct{} { return w.ended }

// NewEvents returns the events since the last call, in order of revision. No change up to the revision
// upTo is missing.
//
// Once the watch has ended, NewEvents returns no events, and always the same error: ErrSlow, ErrRestored
// or ErrReplaced.
func (w *Watcher) NewEvents() (events []*Event, upTo uint64, err error) {
	// Read this before the queue, which then has all events up to it.
	delivered := w.hub.delivered.Load()
	w.mu.Lock()
	queue, queued := w.queue, w.queued
	w.queue, err = nil, w.endReason
	w.mu.Unlock()
	if err != nil {
		return nil, w.last, err
	}
	events, w.past = w.past, nil
	for _, e := range queue {
		if e = e.within(w.selection); e != nil {
			events = append(events, e)
		}
	}
	w.last = max(w.last, queued, delivered)
	return events, w.last, nil
}

// Close ends the watch.
func (w *Watcher) Close() {
	w.close.Do(func() { w.hub.remove(w) })
}

// add queues an event, unless the watch begins after it. The watch ends if the watcher has yet to
// take an event that is no longer among the hub's recent events, which begin after start.
func (w *Watcher) add(e *Event, start uint64) {
	w.mu.Lock()
	slow := len(w.queue) > 0 && w.queue[0].Revision <= start
	if w.endReason == nil && !slow && e.Revision > w.queued {
		w.queue, w.queued = append(w.queue, e), e.Revision
	}
	w.mu.Unlock()
	if slow {
		w.end(ErrSlow)
		return
	}
	w.signal()
}

// end ends the watch. It drops the queue, because a slow watcher would only hold on to its memory.
func (w *Watcher) end(reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.endReason != nil {
		return
	}
	w.endReason, w.queue = reason, nil
	close(w.ended)
	w.signal()
}

func (w *Watcher) signal() {
	select {
	case w.ready <- struct{}{}:
	default:
	}
}
