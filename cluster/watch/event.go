// Package watch reports changes of keys to the watchers of one node.
//
// A watcher names a prefix and a revision. It gets every later change under the prefix, once and in
// order. Changes with the same revision come together. If that is not possible, the watch ends with
// an error that says why.
package watch

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/fsm"
)

// Reasons why a watch ends, or cannot begin.
var (
	// ErrCompacted means that the store no longer has all changes since the revision.
	ErrCompacted = errors.New("changes above that revision are no longer kept")
	// ErrRestored means that a backup has replaced the store's contents. What the watcher has read
	// may no longer be true.
	ErrRestored = errors.New("a restore replaced the contents of the store")
	// ErrReplaced means that the node had fallen behind and received a snapshot from another node
	// instead of the single changes. Watch again from the last revision you got.
	ErrReplaced = errors.New("the node took its state from another node")
	// ErrSlow means that the watcher did not keep up with the changes. Watch again from the last
	// revision you got.
	ErrSlow = errors.New("the reader is slower than the changes")
)

// Event is what one revision changed: one key, or several for a transaction. All watchers share it,
// so it must not be modified.
type Event struct {
	Revision uint64
	Changes  []fsm.Change

	once    sync.Once
	encoded []byte
}

// NewEvent returns the event of the changes of one revision. There must be at least one.
func NewEvent(changes []fsm.Change) *Event {
	return &Event{Revision: changes[0].Value.Revision, Changes: changes}
}

// EncodeOnce returns the event as encoded by encode. This happens once for all watchers, so the
// result of encode must depend on nothing but the event.
func (e *Event) EncodeOnce(encode func(*Event) []byte) []byte {
	e.once.Do(func() { e.encoded = encode(e) })
	return e.encoded
}

// size returns about how many bytes of memory the event uses.
func (e *Event) size() int64 {
	const perChange = 256 // the structs, and what the store keeps about the value
	bytes := 0
	for _, c := range e.Changes {
		bytes += perChange + len(c.Key) + len(c.Value.Data)
	}
	return int64(bytes)
}

// selection says which keys a watcher gets.
type selection struct {
	prefix     string
	onlyListed bool // see fsm.IsUnlisted
}

func (s selection) has(key string) bool {
	if s.onlyListed && fsm.IsUnlisted(s.prefix, key) {
		return false
	}
	return strings.HasPrefix(key, s.prefix)
}

// changes is State.Changes for the selected keys.
func (s selection) changes(state *fsm.State, after uint64) ([]fsm.Change, bool) {
	if s.onlyListed {
		return state.ListedChanges(s.prefix, after)
	}
	return state.Changes(s.prefix, after)
}

// within returns the event with only the selected keys, or nil if there are none.
func (e *Event) within(s selection) *Event {
	outside := func(c fsm.Change) bool { return !s.has(c.Key) }
	if !slices.ContainsFunc(e.Changes, outside) {
		return e
	}
	var inside []fsm.Change // often few of the thousands in a large transaction
	for _, c := range e.Changes {
		if !outside(c) {
			inside = append(inside, c)
		}
	}
	if len(inside) == 0 {
		return nil
	}
	return NewEvent(inside)
}

// AppendEvents appends an event for each revision of changes, which are in order of revision.
func AppendEvents(events []*Event, changes []fsm.Change) []*Event {
	for first := 0; first < len(changes); {
		end := first + 1
		for end < len(changes) && changes[end].Value.Revision == changes[first].Value.Revision {
			end++
		}
		events = append(events, NewEvent(changes[first:end:end]))
		first = end
	}
	return events
}
