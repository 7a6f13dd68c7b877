package keys

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/metrics"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// bookmarkInterval is the time between two bookmarks of a watch.
	bookmarkInterval = 10 * time.Second
	// catchUpTime is how long a watch waits until this node has the revision it starts at.
	// Another node may have reported a change a moment before this one applied it.
	catchUpTime = 2 * time.Second
)

// Watches serves watches and long polls, until the node shuts down.
type Watches struct {
	Node interface {
		IsLeader() bool
		Watch(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error)
		WatchListed(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error)
		Recent(after, upTo uint64) ([]*watch.Event, bool)
		Read(ctx context.Context) (*fsm.State, error)
		Access() *fsm.Access
		Age() time.Duration
		Leader() (cluster.Peer, bool)
	}
	Access  *access.Checker
	States  store.Reader
	Gate    *admit.Gate
	Metrics *metrics.Set

	Canaries *canaries.Index
	Draining context.Context // ends with Handler.Drain
}

// start counts a watch or long poll until the end of the call.
func (s *Watches) start(c *call.Call) error {
	if s.Draining.Err() != nil {
		return problem.ErrDraining
	}
	return c.Ticket.StartWatch(c.Who.Principal, c.Permission.Limits)
}

// Watch sends every change under a prefix, as soon as this node applies it.
func (s *Watches) Watch(w http.ResponseWriter, c *call.Call) error {
	prefix, err := c.QueryPrefix("prefix")
	if err != nil {
		return err
	}
	after, given, err := lastSeen(c)
	if err != nil {
		return err
	}
	contentType, err := streamType(c)
	if err != nil {
		return err
	}
	if err := s.start(c); err != nil {
		return err
	}
	if err := s.catchUp(c.Context()); err != nil {
		return err
	}
	state, err := s.stateFrom(w, c, after)
	if err != nil {
		return err
	}
	now := state.Revision()
	if !given {
		after = now
	}
	if state.IsForeign(after) {
		return foreignRevision(state, after)
	}
	end, err := s.Gate.StartScan(c.Context(), c.Who.Principal) // to read old changes
	if err != nil {
		return err
	}
	watcher, err := s.newWatcher(c.Context(), prefix, after, now)
	end()
	if err != nil {
		return err
	}
	defer watcher.Close()
	if err := c.HoldAnswer(watcher.History()); err != nil {
		return err
	}
	header := w.Header()
	header["Content-Type"] = []string{withCharset(contentType)}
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
func lastSeen(c *call.Call) (after uint64, given bool, err error) {
	if after, given, err = call.HeaderNumber(c.Header, wire.HeaderLastEventID, 0); given || err != nil {
		return after, given, err
	}
	return c.QueryNumber("after")
}

// stateFrom returns the state of the store. If its revision is below least, it waits a moment.
func (s *Watches) stateFrom(w http.ResponseWriter, c *call.Call, least uint64) (*fsm.State, error) {
	for deadline := time.Now().Add(catchUpTime); ; {
		state, _, err := s.States.Read(w, c)
		if err != nil {
			return nil, err
		}
		if state.Revision() >= least || time.Now().After(deadline) {
			return state, nil
		}
		if err := admit.Sleep(c.Context(), 20*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// newWatcher returns a watcher for the changes after a revision. now is the revision of the
// store.
func (s *Watches) newWatcher(ctx context.Context, prefix string, after, now uint64) (*watch.Watcher, error) {
	if after > now {
		return nil, &problem.Problem{
			Code: wire.CodeCompacted, Detail: fmt.Sprintf("revision %d is above the store's revision, %d. It comes from another store, or from before a restore", after, now),
			Facts: wire.Facts{Revision: now},
		}
	}
	watcher, err := s.Node.WatchListed(ctx, prefix, after)
	if errors.Is(err, watch.ErrCompacted) {
		return nil, &problem.Problem{
			Code: wire.CodeCompacted, Detail: fmt.Sprintf("the store no longer has all changes after revision %d. List the keys, and watch from the revision of the list", after),
			Facts: wire.Facts{Revision: now},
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
func (s *Watches) sendEvents(stream *eventStream, c *call.Call, watcher *watch.Watcher, after uint64) {
	defer stream.End()
	expired, stop := c.Permission.Expired()
	defer stop()
	bookmarks := time.NewTicker(bookmarkInterval)
	defer bookmarks.Stop()
	ageCheck := time.NewTimer(s.untilAgeCheck())
	defer ageCheck.Stop()
	for bookmark := true; stream.Err == nil; {
		events, upTo, err := watcher.NewEvents()
		if refusal := s.Access.Check(c, s.Node.Access()); refusal != nil {
			s.endWatch(stream, after, problem.Of(refusal))
			return
		}
		sent := s.addChanges(stream, c, watcher, events, upTo)
		c.HoldAnswer(0) // the history is sent
		switch outdated := s.checkAge(); {
		case sent < upTo: // the watcher ended meanwhile
			_, _, err = watcher.NewEvents()
			s.endWatch(stream, sent, endReason(err))
			return
		case err != nil:
			s.endWatch(stream, upTo, endReason(err))
			return
		case s.Draining.Err() != nil:
			s.endWatch(stream, upTo, problem.ErrDraining)
			return
		case outdated != nil:
			s.endWatch(stream, upTo, outdated)
			return
		case bookmark && s.Node.Age() < store.MaxLag:
			bookmark = false
			stream.add(wire.WatchBookmark, upTo, call.AppendJSON(nil, &wire.WatchEvent{Type: wire.WatchBookmark, Revision: upTo}))
		}
		stream.flush()
		after = upTo
		select {
		case <-expired:
		case <-watcher.Ready():
			admit.TurnsOf(c.Context()).AwaitWatchTurn()
		case <-s.Draining.Done():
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
func (s *Watches) addChanges(stream *eventStream, c *call.Call, watcher *watch.Watcher, events []*watch.Event, upTo uint64) uint64 {
	last := uint64(0)
	for i, e := range events {
		if stream.Err != nil {
			break
		}
		select {
		case <-watcher.Ended():
			if i > 0 {
				return last
			}
		default:
		}
		if c.Reads != nil {
			for _, change := range e.Changes {
				c.Reads.Add(change.Key, change.Value)
			}
		}
		stream.add(wire.WatchChange, e.Revision, e.EncodeOnce(encodeChanges))
		events[i], last = nil, e.Revision // frees the memory of a long history while it is sent
		s.Metrics.WatchEvents.Inc()
	}
	return upTo
}

// encodeChanges returns the JSON of an event. It is the same for all callers and on all nodes.
func encodeChanges(e *watch.Event) []byte {
	event := &wire.WatchEvent{Type: wire.WatchChange, Revision: e.Revision, Changes: make([]wire.WatchedKey, 0, len(e.Changes))}
	for _, c := range e.Changes {
		key := wire.WatchedKey{Key: c.Key, ValueMeta: view.Meta(c.Value)}
		if !c.Value.Deleted {
			key.Value = wire.MakeValue(c.Value.Data)
		}
		event.Changes = append(event.Changes, key)
	}
	return call.AppendJSON(nil, event)
}

// endReason returns what the end of a watcher means to the caller.
func endReason(err error) *problem.Problem {
	switch {
	case errors.Is(err, watch.ErrSlow):
		return &problem.Problem{Code: wire.CodeSlowReader}
	case errors.Is(err, watch.ErrRestored):
		return &problem.Problem{Code: wire.CodeCompacted, Detail: err.Error()}
	}
	return &problem.Problem{Code: wire.CodeNotReady, Detail: err.Error()}
}

// endWatch sends the last event of a watch, which says why it ends.
func (s *Watches) endWatch(stream *eventStream, upTo uint64, reason *problem.Problem) {
	s.Metrics.WatchEnds.WithLabelValues(string(reason.Code)).Inc()
	end := &wire.WatchEvent{Type: wire.WatchEnd, Revision: upTo, Code: reason.Code, Detail: reason.Detail}
	if end.Detail == "" {
		info, _ := wire.Lookup(reason.Code)
		end.Detail = info.Text
	}
	stream.add(wire.WatchEnd, upTo, call.AppendJSON(nil, end))
	stream.flush()
}
