package httpapi

import (
	"cmp"
	"iter"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// keyWalk selects the keys for one page of a list.
type keyWalk struct {
	prefix   string
	contains string // in lower case
	shallow  bool   // list only the first key of each folder
	after    string // a key, or a folder that a shallow list is done with
}

func newKeyWalk(c *call, prefix, after string) (*keyWalk, error) {
	contains, containsErr := c.queryPrefix("contains")
	shallow, shallowErr := c.queryFlag("shallow")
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
