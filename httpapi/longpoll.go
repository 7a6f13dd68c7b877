package httpapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
)

// maxKeyWait limits a long poll.
const maxKeyWait = 10 * time.Minute

// waitForKey answers a GET of a key as soon as the key is at another revision than the one
// that the caller has, or when the wait is over.
func (s *watches) waitForKey(w http.ResponseWriter, c *call, q keyQuery) error {
	if err := s.start(c); err != nil {
		return err
	}
	extendAnswerTime(w, q.wait+readTimeout)
	ctx, cancel := context.WithTimeout(c.Context(), q.wait)
	defer cancel()
	expired, stop := c.permission.expired()
	defer stop()
	for over := false; ; {
		if !c.acceptsStale() {
			if err := s.catchUp(c.Context()); err != nil {
				return err
			}
		}
		state, read, err := s.states.read(w, c)
		if err != nil {
			return err
		}
		if over || !q.known.has(q.currentRevision(state)) {
			return c.sendKey(w, q, state, read)
		}
		over = !s.waitForChange(ctx, c, q.key, state.Revision(), expired)
	}
}

// acceptsStale reports whether the caller wants what this node has, however old that is.
func (c *call) acceptsStale() bool { return c.query.Get("consistency") == "stale" }

// currentRevision returns the revision of the key, or 0 if a GET would not find it.
func (q keyQuery) currentRevision(state *fsm.State) uint64 {
	if e := state.Entry(q.key); e != nil && (q.meta || !e.Now.Deleted) {
		return e.Now.Revision
	}
	return 0
}

// waitForChange waits until a key may have changed after a revision, or the caller may not read it
// any more. At an outdated node, any key may have changed. It returns false if the wait is over.
func (s *watches) waitForChange(ctx context.Context, c *call, key string, after uint64, expired <-chan time.Time) bool {
	watcher, err := s.node.Watch(ctx, key, after)
	if err != nil {
		return true // there was a restore, or too many changes
	}
	defer watcher.Close()
	hasKey := func(e *watch.Event) bool {
		return slices.ContainsFunc(e.Changes, func(c fsm.Change) bool { return c.Key == key })
	}
	ageCheck := time.NewTimer(s.untilAgeCheck())
	defer ageCheck.Stop()
	if c.acceptsStale() {
		ageCheck.Stop()
	}
	for {
		if s.access.check(c, s.node.Access()) != nil {
			return true
		}
		select {
		case <-expired:
		case <-ageCheck.C:
			if s.checkAge() != nil {
				return true
			}
			ageCheck.Reset(s.untilAgeCheck())
		case <-watcher.Ready():
			if events, _, err := watcher.NewEvents(); err != nil || slices.ContainsFunc(events, hasKey) {
				return true
			}
		case <-s.draining.Done():
			return false
		case <-ctx.Done():
			return false
		}
	}
}
