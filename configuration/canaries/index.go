package canaries

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// maxIndexed limits the layers and the services that a node keeps in memory. Each takes a few hundred bytes.
	maxIndexed = 1 << 15
	// maxLoggedWrites is how many writes the log of a layer may gain before it is made anew, without the old ones.
	maxLoggedWrites = 4096
)

// Recent yields the changes of all keys after a revision and up to another. It returns false if it doesn't know them.
type Recent func(after, upTo uint64) (iter.Seq[fsm.Change], bool)

// Index lets the requests of a node share their work, so that none walks over a layer or over the reports of others.
// It decides nothing. Several goroutines may use it.
type Index struct {
	Recent Recent      // may be nil, which costs a walk for each new state
	Fits   SchemaCheck // may be nil

	mu      sync.Mutex // guards the fields below
	feed    feed
	layers  map[string]*layerLog
	lengths []int  // of their names
	control uint64 // no record of a rollout, accept or schema was written after this revision
	lookups map[Service]*lookup

	rosterMu sync.Mutex // guards roster
	roster   roster     // for the services without a record

	arrivals arrivals
}

// feed brings something that follows the store up to date.
type feed struct {
	revision uint64
	era      era
}

// era changes when the store changes in ways that no event shows.
type era struct{ restore, erased, level uint64 }

// advance calls note with each change up to s, which may be older than the last state. It returns false if the caller
// must forget all that it knows instead.
func (f *feed) advance(s *fsm.State, recent Recent, note func(fsm.Change)) bool {
	before := *f
	if s.Revision() <= before.revision {
		return true
	}
	*f = feed{s.Revision(), era{history.LastRestore(s), s.ErasedIndex(), s.Level()}}
	if recent == nil || before.revision == 0 || f.era != before.era {
		return false
	}
	changes, known := recent(before.revision, f.revision)
	if known {
		for change := range changes {
			note(change)
		}
	}
	return known
}

// layerLog has the keys of a layer that were written after a revision.
type layerLog struct {
	after  uint64
	writes []loggedWrite // in order. A key may be there several times
	limit  int           // of their number
	newest uint64        // no key has changed since
}

type loggedWrite struct {
	revision uint64
	key      string
}

// changesTree is false for the values that expire, unless they have replaced one that didn't.
func changesTree(v *fsm.Value) bool { return !v.Leased || !v.NoPast }

// isControlKey reports whether a key may be the record of a rollout, an accept or a schema.
func isControlKey(key string) bool {
	return rollouts.IsRecordKey(key) || strings.HasSuffix(key, wire.AcceptedSuffix) || strings.HasPrefix(key, fsm.SchemaPrefix)
}

// catchUp needs x.mu.
func (x *Index) catchUp(s *fsm.State) {
	if !x.feed.advance(s, x.Recent, x.note) || x.layers == nil || max(len(x.layers), len(x.lookups)) > maxIndexed {
		x.layers, x.lengths, x.lookups, x.control = map[string]*layerLog{}, nil, map[Service]*lookup{}, x.feed.revision
	}
}

func (x *Index) note(change fsm.Change) {
	key, revision := change.Key, change.Value.Revision
	if isControlKey(key) {
		x.control = revision
	}
	for _, n := range x.lengths {
		if n > len(key) || !changesTree(change.Value) {
			return
		}
		l := x.layers[key[:n]]
		if l == nil {
			continue
		}
		l.writes, l.newest = append(l.writes, loggedWrite{revision, strings.Clone(key)}), revision
		if len(l.writes) > l.limit {
			delete(x.layers, key[:n])
		}
	}
}

// logOf returns a log that has all writes of s after a revision, and maybe later ones. It needs x.mu.
func (x *Index) logOf(s *fsm.State, layer string, after uint64) *layerLog {
	if l := x.layers[layer]; l != nil && l.after <= after {
		return l
	}
	l := &layerLog{after: after}
	for e := range s.ScanEntries(layer, "") {
		if !changesTree(e.Now) {
			continue
		}
		if l.newest = max(l.newest, e.Now.Revision); e.Now.Revision > after {
			l.writes = append(l.writes, loggedWrite{e.Now.Revision, strings.Clone(e.Key)})
		}
	}
	slices.SortFunc(l.writes, func(a, b loggedWrite) int { return compareRevision(a, b.revision) })
	l.limit = len(l.writes) + maxLoggedWrites
	if x.fill(l, layer, s.Revision()) {
		x.layers[strings.Clone(layer)] = l
		x.lengths = sortedSet(append(x.lengths, len(layer)))
	}
	return l
}

// fill adds the writes that the index has seen since the state from which a log was made. It needs x.mu.
func (x *Index) fill(l *layerLog, layer string, after uint64) bool {
	if after == x.feed.revision || x.Recent == nil {
		return after == x.feed.revision
	}
	changes, known := x.Recent(after, x.feed.revision)
	if known {
		for change := range changes {
			if strings.HasPrefix(change.Key, layer) && changesTree(change.Value) {
				l.writes, l.newest = append(l.writes, loggedWrite{change.Value.Revision, strings.Clone(change.Key)}), change.Value.Revision
			}
		}
	}
	return known
}

func compareRevision(w loggedWrite, revision uint64) int { return cmp.Compare(w.revision, revision) }

// changedKeys returns at least the keys of a layer that s has written after a revision.
func (x *Index) changedKeys(s *fsm.State, layer string, after uint64) (keys []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.catchUp(s)
	writes := x.logOf(s, layer, after).writes
	first, _ := slices.BinarySearchFunc(writes, after+1, compareRevision)
	for _, w := range writes[first:] {
		keys = append(keys, w.key)
	}
	return sortedSet(keys)
}

// changedEntries is changedKeys for several layers, without the records of jobs.
func (x *Index) changedEntries(s *fsm.State, layers []string, after uint64) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for _, layer := range layers {
			for _, key := range x.changedKeys(s, layer, after) {
				if e := s.Entry(key); isConfiguration(e) && !yield(e) {
					return
				}
			}
		}
	}
}

// stamps returns the revisions after which nothing has changed in some layers, and in what else a backlog depends on.
// They may be above that of s.
func (x *Index) stamps(s *fsm.State, layers []string, after uint64) (ofLayers, control uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.catchUp(s)
	for _, layer := range layers {
		ofLayers = max(ofLayers, x.logOf(s, layer, after).newest)
	}
	return ofLayers, x.control
}
