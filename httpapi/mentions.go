package httpapi

import (
	"bytes"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxSearchedBytes limits the values that one page of a search reads. The last key may exceed it.
const maxSearchedBytes = 64 << 20

// queryMentions returns the text that a list searches for in values, or nil for an ordinary list.
func queryMentions(c *call, walk *keyWalk) ([]byte, error) {
	text, err := c.queryPrefix("mentions")
	switch {
	case err != nil || !c.query.Has("mentions"):
		return nil, err
	case text == "":
		return nil, invalid("mentions", "must not be empty")
	case walk.shallow:
		return nil, invalid("mentions", "can't be combined with shallow")
	}
	return []byte(text), nil
}

// findMentions returns a page of the kept versions whose value contains text, including those of
// deleted keys. The versions of a key are all on one page.
//
// Callers delete what they don't find here, so state must be the one at revision. A newer one may
// have dropped a version after it was copied to a key on an earlier page.
func findMentions(c *call, state *fsm.State, revision uint64, walk *keyWalk, text []byte, limit int) (found []keyAt, next string, err error) {
	if state.Revision() != revision {
		return nil, "", &problem{
			code: wire.CodeCompacted, detail: "this node no longer has the histories of that revision",
			facts: wire.Facts{Revision: state.Revision()},
		}
	}
	if err := c.startBuilding(); err != nil {
		return nil, "", err
	}
	last, keys, searched, size := "", 0, 0, 0
	search := func(e *fsm.Entry, v *fsm.Value) {
		if searched += len(v.Data); bytes.Contains(v.Data, text) {
			found, size = append(found, keyAt{e, v}), size+len(v.Data)
		}
	}
	for e := range walk.entries(state) {
		if len(found) >= limit || size >= maxListBytes || keys == maxSkipped || searched >= maxSearchedBytes {
			return found, last, nil
		}
		if last, keys = e.Key, keys+1; !walk.matches(e.Key) {
			continue
		}
		for v := range state.Values(e) {
			search(e, v)
		}
	}
	return found, "", nil
}
