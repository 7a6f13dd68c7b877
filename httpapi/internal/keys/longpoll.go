package keys

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxKeyWait limits a long poll.
const maxKeyWait = 10 * time.Minute

// poll is a read that waits for something that the caller doesn't have.
type poll struct {
	prefixes func() []string // to watch, after isKnown; at least one
	wait     time.Duration
	consumer string                // the key at which the caller reports on each response; may be empty
	concerns func(fsm.Change) bool // a change under them may be news
	isKnown  func(*fsm.State) bool // the caller has what the state would give it
	send     func(*fsm.State, wire.Read) error

	// These are nil unless the caller is a consumer.
	until      func() time.Time      // when time alone may change the result of the last isKnown; may be zero
	skipsQueue func(*fsm.State) bool // it needs no place among the deliveries
}

func only(prefix string) func() []string {
	return func() []string { return []string{prefix} }
}

// waitForKey answers a GET of a key as soon as the key is at another revision than the one
// that the caller has, or when the wait is over.
func (s *Watches) waitForKey(w http.ResponseWriter, c *call.Call, q keyQuery) error {
	return s.longPoll(w, c, poll{
		prefixes: only(q.key), wait: q.wait,
		concerns: func(change fsm.Change) bool { return change.Key == q.key },
		isKnown:  func(state *fsm.State) bool { return q.known.has(q.currentRevision(state)) },
		send:     func(state *fsm.State, read wire.Read) error { return sendKey(w, c, q, state, read) },
	})
}

func (s *Watches) longPoll(w http.ResponseWriter, c *call.Call, q poll) error {
	if err := s.start(c); err != nil {
		return err
	}
	call.ExtendAnswerTime(w, q.wait+call.ReadTimeout)
	ctx, cancel := context.WithTimeout(c.Context(), q.wait)
	defer cancel()
	expired, stop := c.Permission.Expired()
	defer stop()
	s.Gate.EndDelivery(q.consumer)
	var read wire.Read
	for over, woken := false, false; ; woken = !over {
		if !acceptsStale(c) {
			if err := s.catchUp(c.Context()); err != nil {
				return err
			}
		}
		var state *fsm.State
		var err error
		if woken { // the first read has made sure that this node has all writes from before the request
			state, read, err = s.States.Refresh(w, c, read)
		} else {
			state, read, err = s.States.Read(w, c)
		}
		if err == nil && q.consumer != "" && woken && !q.skipsQueue(state) {
			s.Gate.BeginDelivery(ctx, c.Who.Principal, q.consumer)
			state, read, err = s.States.Refresh(w, c, read) // the change may have been undone meanwhile
		}
		if err != nil {
			return err
		}
		if over || !q.isKnown(state) {
			return q.send(state, read)
		}
		s.Gate.EndDelivery(q.consumer)
		over = !s.waitForChange(ctx, c, q, state.Revision(), expired)
	}
}

// acceptsStale reports whether the caller wants what this node has, however old that is.
func acceptsStale(c *call.Call) bool { return c.Query.Get("consistency") == "stale" }

// currentRevision returns the revision of the key, or 0 if a GET would not find it.
func (q keyQuery) currentRevision(state *fsm.State) uint64 {
	if e := state.Entry(q.key); e != nil && (q.meta || !e.Now.Deleted) {
		return e.Now.Revision
	}
	return 0
}

// waitForChange waits until there may be news for q after a revision, or the caller may not read
// any more. At an outdated node, any key may have changed. It returns false if the wait is over.
func (s *Watches) waitForChange(ctx context.Context, c *call.Call, q poll, after uint64, expired <-chan time.Time) bool {
	var verdictEnds <-chan time.Time
	if q.until != nil && !q.until().IsZero() {
		verdictEnds = time.After(q.until().Sub(s.Access.Clock.Now()))
	}
	watchers, err := s.watchAll(ctx, q.prefixes(), after)
	defer closeAll(watchers)
	if err != nil {
		return true // there was a restore, or too many changes
	}
	ageCheck := time.NewTimer(s.untilAgeCheck())
	defer ageCheck.Stop()
	if acceptsStale(c) {
		ageCheck.Stop()
	}
	for {
		if s.Access.Check(c, s.Node.Access()) != nil {
			return true
		}
		select {
		case <-expired:
		case <-verdictEnds:
			return true
		case <-ageCheck.C:
			if s.checkAge() != nil {
				return true
			}
			ageCheck.Reset(s.untilAgeCheck())
		case <-watchers[0].Ready():
			if slices.ContainsFunc(watchers, q.hasNews) {
				return true
			}
		case <-s.Draining.Done():
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// watchAll returns watchers that share the Ready channel of the first. Close them also after an error.
func (s *Watches) watchAll(ctx context.Context, prefixes []string, after uint64) (watchers []*watch.Watcher, err error) {
	for _, prefix := range prefixes {
		watcher, err := s.Node.Watch(ctx, prefix, after)
		if err != nil {
			return watchers, err
		}
		if len(watchers) > 0 {
			watcher.ShareReady(watchers[0])
		}
		watchers = append(watchers, watcher)
	}
	return watchers, nil
}

func closeAll(watchers []*watch.Watcher) {
	for _, watcher := range watchers {
		watcher.Close()
	}
}

// hasNews takes the new events of a watcher, and reports whether they concern q, or the watch has ended.
func (q poll) hasNews(watcher *watch.Watcher) bool {
	events, _, err := watcher.NewEvents()
	return err != nil || slices.ContainsFunc(events, func(e *watch.Event) bool { return slices.ContainsFunc(e.Changes, q.concerns) })
}

// Watches and long polls wait for changes, so they must not stay at a node that gets none. The node sends
// them away with codes after which clients try another one.
//
// If an outdated node knows a leader, other nodes are likely to be current, so its watches end at once.
// maxLeaderSilence is the age at which they end if it knows none. There may be no better node then.
const maxLeaderSilence = 15 * time.Second

// checkAge returns why callers should not wait for changes at this node any longer, or nil.
func (s *Watches) checkAge() *problem.Problem {
	age := s.Node.Age()
	if age < store.MaxLag {
		return nil
	}
	if leader, _ := s.Node.Leader(); leader.Name != "" {
		return &problem.Problem{Code: wire.CodeNotReady, Detail: fmt.Sprintf("the node has not been up to date for %s or longer", store.MaxLag)}
	}
	if age >= maxLeaderSilence {
		return &problem.Problem{Code: wire.CodeNoLeader, Detail: "the node has lost contact with the leader"}
	}
	return nil
}

// untilAgeCheck returns when to call checkAge again. At a healthy node that is rarely.
func (s *Watches) untilAgeCheck() time.Duration {
	return max(store.MaxLag-s.Node.Age(), time.Second)
}

// catchUp gives an outdated node a moment to become current. A read would wait much longer, while the
// caller could be served by another node.
func (s *Watches) catchUp(ctx context.Context) error {
	if s.Node.Age() < store.MaxLag {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	_, err := s.Node.Read(ctx)
	return err
}
