package client

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// Event reports what changed under a prefix at one revision of the store. That is one key, or all
// keys of a transaction in the order of its operations.
type Event = wire.WatchEvent

// WatchedKey is a changed key in an Event. Its method Bytes returns the new value.
type WatchedKey = wire.WatchedKey

const (
	// maxSilence is how long a watch waits for its node before it connects to another one. A node
	// sends at least a bookmark every ten seconds.
	maxSilence = 30 * time.Second
	// maxEvent is the largest event in bytes. It has room for the largest transaction: its values can
	// become twice as long in JSON, and each key comes with facts about its write.
	maxEvent = 16 << 20
)

var (
	errStopped = errors.New("the caller wants no more events")
	errExpired = errors.New("the credential of the watch is no longer valid")
)

// Watch yields every change of the keys that begin with prefix, once and in order. It starts with
// the first change after the revision in after. To read the current state and then its changes,
// call List first and pass its StoreRevision.
//
// Watch continues when connections break, nodes restart or the leader changes. It neither misses
// nor repeats a change. If you want the current values instead of the changes, use Follow.
//
// It only ends with an error: that of ctx, or a refusal.
//
//   - After a [CompactedError], list the keys again and watch from there. The store no longer keeps
//     the changes since after, a backup was restored, or the cluster was replaced.
//   - After any other refusal, for example a 401 because the credential has expired, remove the
//     cause. Then call Watch again with the revision of the last event.
//
// Watch takes after for a revision of the store that the client last read from or wrote to. If you
// saved it earlier, use WatchStore.
func (c *Client) Watch(ctx context.Context, prefix string, after uint64) iter.Seq2[*Event, error] {
	store := ""
	if after > 0 {
		store = c.latestStore()
	}
	return c.WatchStore(ctx, store, prefix, after)
}

// WatchStore is Watch for a revision of a certain store, see [Tree.StoreID]. It ends with a
// [CompactedError] if another store responds. An empty ID stands for the first store that responds.
func (c *Client) WatchStore(ctx context.Context, storeID, prefix string, after uint64) iter.Seq2[*Event, error] {
	return func(yield func(*Event, error) bool) {
		w := &watch{client: c, prefix: prefix, store: storeID, after: after, handle: func(e *Event) error {
			if !yield(e, nil) {
				return errStopped
			}
			return nil
		}}
		w.onContact = calltrace.ContactOf(ctx)
		pause := newBackoff(50*time.Millisecond, 2*time.Second)
		for ctx.Err() == nil {
			before := w.after
			err := w.readStream(ctx)
			if errors.Is(err, errStopped) {
				return
			}
			if w.refusal != nil {
				yield(nil, w.refusal)
				return
			}
			if w.after != before {
				pause.Reset()
			}
			waitFor(ctx, pause.NextBackOff())
		}
		yield(nil, ctx.Err())
	}
}

// waitFor waits for d, or until ctx ends.
func waitFor(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// watch reads the changes under a prefix, one stream after the other.
type watch struct {
	client *Client
	prefix string
	store  string             // that after comes from; empty until a node names one
	after  uint64             // all changes up to this revision were handled
	handle func(*Event) error // an error ends the stream

	onContact func(error) // see calltrace.OnContact; may be nil

	retries retryState
	refusal error // of the last stream, if no node would serve another one

	// live reports whether the last stream was in contact with the cluster until it broke. A node
	// sends a bookmark only if it was current within 5 s. Changes alone prove nothing, because
	// a node that is cut off still sends old ones.
	live  bool
	heard time.Time // when a stream last was in contact with the cluster
}

// readStream connects to a node and handles its events until the stream ends.
func (w *watch) readStream(ctx context.Context) error {
	w.live = false
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A node begins its answer at once.
	silence := fault.NewSilenceTimer(min(w.client.ways.OpenTimeout(), maxSilence), func() { cancel(fault.ErrSilent) })
	defer silence.Stop()
	op := &Call{
		Method: http.MethodGet, Path: wire.RouteWatch, Wait: 24 * time.Hour, store: w.store, traffic: traffic.Of(ctx),
		Query:  url.Values{"prefix": {w.prefix}, "after": {wire.FormatNumber(w.after)}},
		Header: http.Header{"Accept": {wire.TypeLines}},
		Sink: func(stream io.Reader) error {
			silence.Reset(maxSilence)
			w.retries = retryState{}
			lines := bufio.NewScanner(stream)
			lines.Buffer(nil, maxEvent)
			for lines.Scan() {
				silence.Stop() // the caller may take its time
				if err := w.handleLine(lines.Bytes()); err != nil {
					return err
				}
				silence.Reset(maxSilence)
			}
			return lines.Err()
		},
	}
	endpoint, _ := w.client.nodes.Next(op.routing(), w.retries.tried)
	if !w.client.nodes.IsListed(endpoint) {
		go func() {
			if w.client.awaitListed(ctx, w.prefix) {
				cancel(nil) // the next stream goes back there
			}
		}()
	}
	a, err := w.client.try(ctx, op, endpoint)
	if a != nil && a.Status == http.StatusOK {
		w.store = cmp.Or(w.store, a.Header.Get(wire.HeaderStore))
	}
	switch {
	case errors.Is(err, errStopped), errors.Is(err, errExpired):
		return err
	case errors.Is(context.Cause(ctx), fault.ErrSilent):
		w.live, err = false, fault.ErrSilent
		w.client.nodes.MarkFaulty(endpoint)
	case ctx.Err() != nil: // no fault of the node
		w.retries = retryState{}
		return err
	}
	result := w.client.resultOf(endpoint, a, cmp.Or(err, io.EOF))
	if w.refusal = w.finalRefusal(op, result); w.refusal == nil {
		w.client.nodes.SwitchFrom(endpoint, err)
		w.noteContact(&UnavailableError{Endpoint: endpoint.URL, Err: result.err})
	}
	return err
}

// finalRefusal notes how a stream has ended. It returns a refusal if no other stream can succeed.
func (w *watch) finalRefusal(op *Call, r tryResult) error {
	if CodeOf(r.err) == "" && !r.rules.Has(wire.TryElsewhere) { // the stream broke off
		r.rules |= wire.TryLater
	}
	var d decision
	w.retries, d = w.retries.next(op, r, w.client.nodes.IsLast(op.routing(), w.retries.tried, r.endpoint), 1)
	if d.step == stepFail && CodeOf(d.cause.err) != "" {
		return d.cause.err
	}
	return nil
}

// handleLine processes one line of the stream, which is an event in JSON.
func (w *watch) handleLine(line []byte) error {
	e := new(Event)
	err := jsonerror.Unmarshal(line, e) // sets the type even if another field doesn't fit
	if e.Type != "" && e.Type != wire.WatchChange && e.Type != wire.WatchBookmark && e.Type != wire.WatchEnd {
		return nil // of a newer release, so its fields may mean anything
	}
	if err != nil {
		return fmt.Errorf("read event: %w", err)
	}
	switch e.Type {
	case wire.WatchEnd:
		w.after = max(w.after, e.Revision)
		if e.Code == wire.CodeUnauthenticated {
			return errExpired // the next stream is refused, unless there is a new credential by now
		}
		info, _ := wire.Lookup(e.Code)
		return typedError(&Problem{Code: e.Code, Title: info.Title, Status: info.Status, Detail: e.Detail, Outcome: wire.NotApplied})
	case wire.WatchBookmark:
		w.live = true
		w.noteContact(nil)
	case wire.WatchChange:
		if e.Revision <= w.after {
			return nil // it was handled before
		}
		if err := w.handle(e); err != nil {
			return err
		}
	}
	if w.live {
		w.heard = time.Now()
	}
	w.after = max(w.after, e.Revision)
	return nil
}

func (w *watch) noteContact(err error) {
	if w.onContact != nil {
		w.onContact(err)
	}
}
