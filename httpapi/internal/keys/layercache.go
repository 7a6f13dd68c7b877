package keys

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/fsm"
)

const (
	// maxCachedLayers limits the summaries of a node. Each takes about 300 bytes and its prefix.
	maxCachedLayers = 4096
	// maxCheckedRevisions is how many recent changes are searched to spare a walk over a layer.
	maxCheckedRevisions = 4096
)

// changeSource is the part of a node that knows its recent changes.
type changeSource interface {
	Recent(after, upTo uint64) ([]*watch.Event, bool)
}

// layerCache lets the consumers of a layer share one walk over its keys, see BenchmarkConfigFleet. Their reports
// raise the store's revision all the time, so a summary is valid until a key of its own layer changes.
type layerCache struct {
	changes changeSource

	mu     sync.Mutex // guards layers
	layers map[layerID]*cachedLayer
}

// layerID has all that a summary depends on, apart from the keys.
type layerID struct {
	prefix        string
	excluded      string // see rollouts.Standing
	hold          string // see canaries.Hold
	epoch, erased uint64
}

type cachedLayer struct {
	mu       sync.Mutex // guards the fields below, and is held during a walk
	summary  layerSummary
	from, to uint64 // it is valid at these revisions and between them; 0 before the first walk
}

func newLayerCache(changes changeSource) *layerCache {
	return &layerCache{changes: changes, layers: map[layerID]*cachedLayer{}}
}

// summary returns the result of summarizeLayer. excluded is that of the consumer's rollouts.Standing.
func (c *layerCache) summary(state *fsm.State, prefix, consumer string, excluded []string, hold *canaries.Hold) (layerSummary, error) {
	id := layerID{prefix: prefix, excluded: fmt.Sprintf("%q", excluded), hold: hold.ID(prefix), epoch: state.Epoch(), erased: state.ErasedIndex()}
	l := c.entry(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	revision := state.Revision()
	if l.from != 0 && l.from <= revision && (revision <= l.to || c.isUnchanged(prefix, l.to, revision)) {
		l.to = max(l.to, revision)
		return l.summary, nil
	}
	summary, err := summarizeLayer(state, prefix, consumer, hold)
	if err == nil && revision > l.to {
		l.summary, l.from, l.to = summary, revision, revision
	}
	return summary, err
}

// entry returns the entry for id. If the cache is full, a new one replaces any other.
func (c *layerCache) entry(id layerID) *cachedLayer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.layers[id]; l != nil {
		return l
	}
	for other := range c.layers {
		if len(c.layers) < maxCachedLayers {
			break
		}
		delete(c.layers, other)
	}
	l := &cachedLayer{}
	id.prefix = strings.Clone(id.prefix) // or it would keep its whole request in memory
	c.layers[id] = l
	return l
}

// isUnchanged reports whether it is certain that no key under prefix has changed between two revisions.
func (c *layerCache) isUnchanged(prefix string, after, upTo uint64) bool {
	if upTo-after > maxCheckedRevisions {
		return false
	}
	events, known := c.changes.Recent(after, upTo)
	isInside := func(change fsm.Change) bool { return strings.HasPrefix(change.Key, prefix) }
	return known && !slices.ContainsFunc(events, func(e *watch.Event) bool { return slices.ContainsFunc(e.Changes, isInside) })
}
