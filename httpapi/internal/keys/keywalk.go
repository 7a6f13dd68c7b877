package keys

import (
	"bytes"
	"cmp"
	"iter"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// keyWalk selects the keys for one page of a list.
type keyWalk struct {
	prefix   string
	contains string // in lower case
	shallow  bool   // list only the first key of each folder
	after    string // a key, or a folder that a shallow list is done with
}

func newKeyWalk(c *call.Call, prefix, after string) (*keyWalk, error) {
	contains, containsErr := c.QueryPrefix("contains")
	shallow, shallowErr := c.QueryFlag("shallow")
	walk := &keyWalk{prefix: prefix, contains: strings.ToLower(contains), shallow: shallow, after: after}
	return walk, cmp.Or(containsErr, shallowErr)
}

// entries yields the keys in order. It jumps over the rest of a folder once markListed has ended
// it, so the size of the folder costs nothing.
func (w *keyWalk) entries(state *fsm.State) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for jump := true; jump; {
			jump = false
			start, from := w.after, w.after
			if from != "" && w.folderOf(from) == from {
				from += "\xff" // sorts after all of UTF-8
			}
			for e := range state.Entries(w.prefix, from) {
				if !yield(e) {
					return
				}
				if jump = w.after != start; jump {
					break
				}
			}
		}
	}
}

func (w *keyWalk) matches(key string) bool {
	if fsm.IsUnlisted(w.prefix, key) {
		return false
	}
	return w.contains == "" || strings.Contains(strings.ToLower(key), w.contains)
}

// markListed notes that key is on the page. It returns where a next page would continue.
func (w *keyWalk) markListed(key string) string {
	if folder := w.folderOf(key); folder != "" {
		w.after = folder
		return folder
	}
	return key
}

// folderOf returns the folder that key represents in a shallow list, or "".
func (w *keyWalk) folderOf(key string) string {
	if !w.shallow {
		return ""
	}
	rest, under := strings.CutPrefix(key, w.prefix)
	slash := strings.IndexByte(rest, '/')
	if !under || slash < 0 {
		return ""
	}
	return key[:len(w.prefix)+slash+1]
}

// maxSearchedBytes limits the values that one page of a search reads. The last key may exceed it.
const maxSearchedBytes = 64 << 20

// queryMentions returns the text that a list searches for in values, or nil for an ordinary list.
func queryMentions(c *call.Call, walk *keyWalk) ([]byte, error) {
	text, err := c.QueryPrefix("mentions")
	switch {
	case err != nil || !c.Query.Has("mentions"):
		return nil, err
	case text == "":
		return nil, problem.Invalid("mentions", "must not be empty")
	case walk.shallow:
		return nil, problem.Invalid("mentions", "can't be combined with shallow")
	}
	return []byte(text), nil
}

// findMentions returns a page of the kept versions whose value contains text, including those of
// deleted keys. The versions of a key are all on one page.
//
// Callers delete what they don't find here, so state must be the one at revision. A newer one may
// have dropped a version after it was copied to a key on an earlier page.
func findMentions(c *call.Call, state *fsm.State, revision uint64, walk *keyWalk, text []byte, limit int) (found []keyAt, next string, err error) {
	if state.Revision() != revision {
		return nil, "", &problem.Problem{
			Code: wire.CodeCompacted, Detail: "this node no longer has the histories of that revision",
			Facts: wire.Facts{Revision: state.Revision()},
		}
	}
	if err := c.StartBuilding(); err != nil {
		return nil, "", err
	}
	last, keys, searched, size := "", 0, 0, 0
	search := func(e *fsm.Entry, v *fsm.Value) {
		c.Reads.Add(e.Key, v) // one search after the other would reveal it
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
