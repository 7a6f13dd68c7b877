package keys

import (
	"errors"
	"net/http"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// maxListBytes limits the values on one page. The last one may exceed it.
const maxListBytes = 4 << 20

const (
	// maxSkipped is how many keys a page passes over, because they are deleted, newer than its revision
	// or not searched for. Then the page ends, even if it is empty.
	maxSkipped = 10_000
	// freeSkipped is how many of them a page passes over before it counts as a long list.
	freeSkipped = 500
)

// ListKeys returns a page of the keys under a prefix, now or at an earlier revision. To get
// all pages from the same revision, callers send that of the first page with the others.
func (h *Handlers) ListKeys(w http.ResponseWriter, c *call.Call) error {
	prefix, after, limit, err := c.QueryPage()
	if err != nil {
		return err
	}
	walk, err := newKeyWalk(c, prefix, after)
	if err != nil {
		return err
	}
	mentions, err := queryMentions(c, walk)
	if err != nil {
		return err
	}
	values, err := c.QueryFlag("values")
	if err != nil {
		return err
	}
	compact := values && wantsTree(c)
	if compact && !c.Query.Has("limit") {
		limit = link.MaxTreeKeys
	}
	revision, past, err := c.QueryNumber("revision")
	if err != nil {
		return err
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	source := state // of the keys and values; everything else is decided by the newest state
	if !past {
		revision = state.Revision()
	} else if source, err = h.stateAt(state, prefix, revision); err != nil {
		return err
	}
	read.StoreRevision = revision
	page := wire.List{Keys: []wire.ListedKey{}, Read: read}
	var found []keyAt
	if mentions != nil {
		found, page.Next, err = findMentions(c, source, revision, walk, mentions, limit)
	} else {
		found, page.Next, err = findKeys(c, source, revision, walk, values, limit)
	}
	if err != nil {
		return err
	}
	keepState := func() { h.Lists.keep(source, revision) }
	if compact {
		return sendTree(w, c, &page, found, keepState)
	}
	if wantsCompactList(c) && len(found) <= link.MaxTreeKeys && !namesPerson(found) {
		return sendCompactList(w, c, &page, found, values, keepState)
	}
	list, err := encodeKeys(c, found, values)
	if err != nil {
		return err
	}
	if page.Next != "" {
		keepState()
	}
	list.Send(w, &page)
	return nil
}

// findKeys returns a page of the keys as they were at revision, and where the next page begins.
func findKeys(c *call.Call, state *fsm.State, revision uint64, walk *keyWalk, values bool, limit int) (found []keyAt, next string, err error) {
	last, bytes, skipped := "", 0, 0
	for e := range walk.entries(state) {
		if err := c.Context().Err(); err != nil {
			return nil, "", err // the caller has hung up
		}
		var v *fsm.Value
		if walk.matches(e.Key) {
			if v, err = listedValue(state, e, revision); err != nil {
				return nil, "", err
			}
		}
		if v == nil {
			last = e.Key
			if skipped++; skipped == maxSkipped {
				return found, last, nil
			}
			if skipped == freeSkipped {
				if err := c.StartBuilding(); err != nil {
					return nil, "", err
				}
			}
			continue
		}
		if n := len(found); n == limit || n > 0 && values && bytes+len(v.Data) > maxListBytes {
			return found, last, nil
		}
		found = append(found, keyAt{e, v})
		last, bytes = walk.markListed(e.Key), bytes+len(v.Data)
	}
	return found, "", nil
}

// keyAt is a key with the value that it had at the revision of a list.
type keyAt struct {
	entry *fsm.Entry
	value *fsm.Value
}

// listed returns k without its value.
func (k keyAt) listed() wire.ListedKey {
	listed := wire.ListedKey{Key: k.entry.Key, ValueMeta: view.Meta(k.value)}
	if k.entry.CreateRevision <= k.value.Revision {
		listed.CreateRevision = k.entry.CreateRevision
	}
	return listed
}

// encodeKeys returns the JSON of a page. It asks for the memory of all values first. Otherwise each
// caller could make the node encode most of a page before it is refused.
func encodeKeys(c *call.Call, keys []keyAt, values bool) (*call.JsonList, error) {
	list := &call.JsonList{Call: c}
	if values {
		size := 0
		for _, k := range keys {
			size += len(k.value.Data) + 256 // about the size of its JSON
		}
		if err := list.Reserve(size); err != nil {
			return nil, err
		}
	}
	for _, k := range keys {
		listed := k.listed()
		if values {
			c.Reads.Add(k.entry.Key, k.value)
			listed.Value = wire.MakeValue(k.value.Data)
		}
		if err := list.Add(&listed); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// stateAt returns a state from which the keys can be listed as they were at a revision. That is
// the one that served the page before, or newest.
//
// It refuses to use newest if some keys may be missing. A deleted key is forgotten after a while,
// and then nothing shows that it existed.
func (h *Handlers) stateAt(newest *fsm.State, prefix string, revision uint64) (*fsm.State, error) {
	if err := checkRevision(newest, revision); err != nil {
		return nil, err
	}
	if earlier := h.Lists.find(newest, revision); earlier != nil {
		return earlier, nil
	}
	if newest.Forgotten(prefix).Revision > revision {
		return nil, &problem.Problem{
			Code: wire.CodeCompacted, Detail: "the store has forgotten keys that were deleted after that revision, or a restore replaced them",
			Facts: wire.Facts{Revision: newest.Revision()},
		}
	}
	return newest, nil
}

// listedValue returns the value that a key had at revision, or nil if it did not exist.
func listedValue(state *fsm.State, e *fsm.Entry, revision uint64) (*fsm.Value, error) {
	v := e.Now
	if v.Revision > revision {
		var err error
		v, err = valueAt(state, e, revision)
		if p, ok := errors.AsType[*problem.Problem](err); ok && p.Code == wire.CodeKeyNotFound {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
	if v.Deleted {
		return nil, nil
	}
	return v, nil
}
