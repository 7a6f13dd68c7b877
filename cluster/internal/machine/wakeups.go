package machine

import (
	"github.com/fencekv/fencekv/fsm"
)

// Applied returns a channel that is closed once index is applied here, and a function to stop
// waiting.
func (s *Store) Applied(index uint64) (ready chan struct{}, stop func()) {
	ready = make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexes[ready] = index
	s.waiting.Add(1)
	stop = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if _, waits := s.indexes[ready]; waits {
			delete(s.indexes, ready)
			s.waiting.Add(-1)
		}
	}
	if s.Head.Load().Index >= index {
		close(ready)
		delete(s.indexes, ready)
		s.waiting.Add(-1)
	}
	return ready, stop
}

// Decided returns a channel that is closed once an acquire has left its queue or is marked as absent,
// and a function to stop waiting, which reports whether nobody else waits for the same acquire.
func (s *Store) Decided(key fsm.Wait) (ready chan struct{}, stop func() (last bool)) {
	ready = make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queued[key] == nil {
		s.queued[key] = make(map[chan struct{}]bool)
	}
	s.queued[key][ready] = true
	s.waiting.Add(1)
	stop = func() (last bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.queued[key][ready] {
			delete(s.queued[key], ready)
			s.waiting.Add(-1)
		}
		last = len(s.queued[key]) == 0
		if last {
			delete(s.queued, key)
		}
		return last
	}
	if state := s.State(); state.Waiter(key.Resource, key.RequestID) == nil || state.IsAbsent(key) {
		s.release(key)
	}
	return ready, stop
}

// wakeUp wakes the callers affected by the new state: those that wait for an index to be
// applied, and those whose acquire has left its queue.
func (s *Store) wakeUp(ended []fsm.Wait) {
	head := s.Head.Load()
	if s.waiting.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for ready, index := range s.indexes {
		if head.Index >= index {
			close(ready)
			delete(s.indexes, ready)
			s.waiting.Add(-1)
		}
	}
	for _, w := range ended {
		s.release(w)
	}
}

func (s *Store) release(w fsm.Wait) {
	for ready := range s.queued[w] {
		close(ready)
		s.waiting.Add(-1)
	}
	delete(s.queued, w)
}

// releaseAll wakes everybody who waits for an acquire, because the new state may not know it.
func (s *Store) releaseAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.queued {
		s.release(key)
	}
}
