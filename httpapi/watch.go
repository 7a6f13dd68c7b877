package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
)

const (
	// bookmarkInterval is the time between two bookmarks of a watch.
	bookmarkInterval = 10 * time.Second
	// catchUpTime is how long a watch waits until this node has the revision it starts at.
	// Another node may have reported a change a moment before this one applied it.
	catchUpTime = 2 * time.Second
)

// watches serves watches and long polls, until the node shuts down.
type watches struct {
	node    Node
	access  *access
	states  stateReader
	gate    *admit.Gate
	metrics *metrics

	draining context.Context // ends with Handler.Drain
}

func newWatches(node Node, states stateReader, gate *admit.Gate, metrics *metrics, draining context.Context) *watches {
	return &watches{node: node, access: states.access, states: states, gate: gate, metrics: metrics, draining: draining}
}

var errDraining = &problem{code: wire.CodeNotReady, detail: "the node is shutting down"}

// start counts a watch or long poll until the end of the call.
func (s *watches) start(c *call) error {
	if s.draining.Err() != nil {
		return errDraining
	}
	return c.ticket.StartWatch(c.who.Principal, c.permission.limits)
}

// watch sends every change under a prefix, as soon as this node applies it.
func (s *watches) watch(w http.ResponseWriter, c *call) error {
	prefix, err := c.queryPrefix("prefix")
	if err != nil {
		return err
	}
	after, given, err := c.lastSeen()
	if err != nil {
		return err
	}
	contentType, err := c.streamType()
	if err != nil {
		return err
	}
	if err := s.start(c); err != nil {
		return err
	}
	if err := s.catchUp(c.Context()); err != nil {
		return err
	}
	now, err := s.revisionFrom(w, c, after)
	if err != nil {
		return err
	}
	if !given {
		after = now
	}
	end, err := s.gate.StartScan(c.Context(), c.who.Principal) // to read old changes
	if err != nil {
		return err
	}
	watcher, err := s.newWatcher(c.Context(), prefix, after, now)
	end()
	if err != nil {
		return err
	}
	defer watcher.Close()
	if err := c.holdAnswer(watcher.History()); err != nil {
		return err
	}
	header := w.Header()
	header["Content-Type"] = []string{contentType}
	header["X-Accel-Buffering"] = []string{"no"} // nginx would collect events before it sends them
	w.WriteHeader(http.StatusOK)
	if c.Method == http.MethodHead {
		return nil
	}
	s.sendEvents(newEventStream(w, contentType), c, watcher, after)
	return nil
}

// lastSeen returns the revision up to which the caller knows all changes. A browser that
// reconnects sends it in a header, and repeats the query of its first request.
func (c *call) lastSeen() (after uint64, given bool, err error) {
	if after, given, err = headerNumber(c.Header, wire.HeaderLastEventID, 0); given || err != nil {
		return after, given, err
	}
	return c.queryNumber("after")
}

// revisionFrom returns the revision of the store. If it is below least, it waits a moment.
func (s *watches) revisionFrom(w http.ResponseWriter, c *call, least uint64) (uint64, error) {
	for deadline := time.Now().Add(catchUpTime); ; {
		state, _, err := s.states.read(w, c)
		if err != nil {
			return 0, err
		}
		if state.Revision() >= least || time.Now().After(deadline) {
			return state.Revision(), nil
		}
		if err := admit.Sleep(c.Context(), 20*time.Millisecond); err != nil {
			return 0, err
		}
	}
}

// newWatcher returns a watcher for the changes after a revision. now is the revision of the
// store.
func (s *watches) newWatcher(ctx context.Context, prefix string, after, now uint64) (*watch.Watcher, error) {
	if after > now {
		return nil, &problem{
			code: wire.CodeCompacted, detail: fmt.Sprintf("revision %d is above the store's revision, %d. It comes from another store, or from before a restore", after, now),
			facts: wire.Facts{Revision: now},
		}
	}
	watcher, err := s.node.Watch(ctx, prefix, after)
	if errors.Is(err, watch.ErrCompacted) {
		return nil, &problem{
			code: wire.CodeCompacted, detail: fmt.Sprintf("the store no longer has all changes after revision %d. List the keys, and watch from the revision of the list", after),
			facts: wire.Facts{Revision: now},
		}
	}
	return watcher, err
}

// sendEvents sends events after a revision until the caller or the node ends the watch. It sends a
// bookmark once the caller has the past changes, and then at regular intervals. So a caller that
// hears nothing for much longer knows that it has lost its node. An outdated node holds bookmarks
// back, because callers take them as a sign that they are current.
//
// The watcher also wakes it when somebody's rights have changed. It checks those of the caller
// against a state that has all new events, so no event comes after the right is gone.
func (s *watches) sendEvents(stream *eventStream, c *call, watcher *watch.Watcher, after uint64) {
	defer stream.end()
	expired, stop := c.permission.expired()
	defer stop()
	bookmarks := time.NewTicker(bookmarkInterval)
	defer bookmarks.Stop()
	ageCheck := time.NewTimer(s.untilAgeCheck())
	defer ageCheck.Stop()
	for bookmark := true; stream.err == nil; {
		events, upTo, err := watcher.NewEvents()
		if refusal := s.access.check(c, s.node.Access()); refusal != nil {
			s.endWatch(stream, after, asProblem(refusal))
			return
		}
		sent := s.addChanges(stream, watcher, events, upTo)
		c.holdAnswer(0) // the history is sent
		switch outdated := s.checkAge(); {
		case sent < upTo: // the watcher ended meanwhile
			_, _, err = watcher.NewEvents()
			s.endWatch(stream, sent, endReason(err))
			return
		case err != nil:
			s.endWatch(stream, upTo, endReason(err))
			return
		case s.draining.Err() != nil:
			s.endWatch(stream, upTo, errDraining)
			return
		case outdated != nil:
			s.endWatch(stream, upTo, outdated)
			return
		case bookmark && s.node.Age() < maxLag:
			bookmark = false
			stream.add(wire.WatchBookmark, upTo, appendJSON(nil, &wire.WatchEvent{Type: wire.WatchBookmark, Revision: upTo}))
		}
		stream.flush()
		after = upTo
		select {
		case <-expired:
		case <-watcher.Ready():
		case <-s.draining.Done():
		case <-c.Context().Done():
			return
		case <-bookmarks.C:
			bookmark = true
		case <-ageCheck.C:
			ageCheck.Reset(s.untilAgeCheck())
		}
	}
}

// addChanges adds events to the stream, and returns the revision up to which the caller then
// has all changes. That is upTo, unless the watcher ends meanwhile. Then it stops after at
// least one event, because the rest may be in memory only for this caller.
func (s *watches) addChanges(stream *eventStream, watcher *watch.Watcher, events []*watch.Event, upTo uint64) uint64 {
	last := uint64(0)
	for i, e := range events {
		if stream.err != nil {
			break
		}
		select {
		case <-watcher.Ended():
			if i > 0 {
				return last
			}
		default:
		}
		stream.add(wire.WatchChange, e.Revision, e.EncodeOnce(encodeChanges))
		events[i], last = nil, e.Revision // frees the memory of a long history while it is sent
		s.metrics.watchEvents.Inc()
	}
	return upTo
}

// encodeChanges returns the JSON of an event. It is the same for all callers and on all nodes.
func encodeChanges(e *watch.Event) []byte {
	event := &wire.WatchEvent{Type: wire.WatchChange, Revision: e.Revision, Changes: make([]wire.WatchedKey, 0, len(e.Changes))}
	for _, c := range e.Changes {
		key := wire.WatchedKey{Key: c.Key, ValueMeta: metaOf(c.Value)}
		if !c.Value.Deleted {
			key.Value = wire.MakeValue(c.Value.Data)
		}
		event.Changes = append(event.Changes, key)
	}
	return appendJSON(nil, event)
}

// endReason returns what the end of a watcher means to the caller.
func endReason(err error) *problem {
	switch {
	case errors.Is(err, watch.ErrSlow):
		return &problem{code: wire.CodeSlowReader}
	case errors.Is(err, watch.ErrRestored):
		return &problem{code: wire.CodeCompacted, detail: err.Error()}
	}
	return &problem{code: wire.CodeNotReady, detail: err.Error()}
}

// endWatch sends the last event of a watch, which says why it ends.
func (s *watches) endWatch(stream *eventStream, upTo uint64, reason *problem) {
	s.metrics.watchEnds.WithLabelValues(string(reason.code)).Inc()
	end := &wire.WatchEvent{Type: wire.WatchEnd, Revision: upTo, Code: reason.code, Detail: reason.detail}
	if end.Detail == "" {
		info, _ := wire.Lookup(reason.code)
		end.Detail = info.Text
	}
	stream.add(wire.WatchEnd, upTo, appendJSON(nil, end))
	stream.flush()
}
