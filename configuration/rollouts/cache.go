package rollouts

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

const (
	// maxCacheBytes is enough for about 35,000 reports. It includes the bytes that the cache shares with the store.
	maxCacheBytes = 32 << 20
	// cachePeriod is how often the cache is emptied, so that keys which the store has forgotten don't fill it.
	cachePeriod = 10 * time.Minute

	slotBytes   = 160 // of a slot and its place in the map
	sourceBytes = 32
)

// decoded serves all stores of the process. A result is used only for the same bytes and revisions, so neither a
// restore nor an older state can get a wrong one.
var decoded = &cache{limit: maxCacheBytes}

// cache keeps decoded reports and records, see BenchmarkFleet.
type cache struct {
	limit int

	mu      sync.Mutex // guards the fields below
	slots   map[slotID]*slot
	era     era
	bytes   int
	decodes int // values that were not found
}

// slotID names the result for the newest value of a key, or for its history.
type slotID struct {
	key     string
	history bool
}

// slot never changes, and neither does its result.
type slot struct {
	sources []source
	result  any
	bytes   int
}

// source is all of a value that a result may depend on.
type source struct {
	revision uint64
	data     []byte
}

func (s source) matches(v *fsm.Value) bool {
	return s.revision == v.Revision && bytes.Equal(s.data, v.Data) // which is immediate for the same address
}

// era changes when the cache and an Index must be emptied.
type era struct {
	erasedIndex uint64
	floor       uint64 // rises with a restore
	period      int64
}

func eraOf(s *fsm.State) era {
	floor, _ := s.Floor()
	return era{s.ErasedIndex(), floor, s.ClockMs() / cachePeriod.Milliseconds()}
}

// CacheBytes returns about how much memory the decoded reports and records take.
func CacheBytes() int {
	decoded.mu.Lock()
	defer decoded.mu.Unlock()
	return decoded.bytes
}

// decodeOnce returns the result of decode for some values of a key. decode also returns the size of its result.
func decodeOnce[T any](s *fsm.State, id slotID, values []*fsm.Value, decode func() (T, int)) T {
	if known := decoded.find(s, id); known != nil && slices.EqualFunc(known.sources, values, source.matches) {
		if result, ok := known.result.(T); ok { // a key can look like both a report and a record
			return result
		}
	}
	result, size := decode()
	added := &slot{sources: make([]source, len(values)), result: result, bytes: slotBytes + len(id.key) + size}
	for i, v := range values {
		added.sources[i] = source{v.Revision, v.Data}
		added.bytes += sourceBytes + len(v.Data)
	}
	decoded.add(id, added)
	return result
}

func (c *cache) find(s *fsm.State, id slotID) *slot {
	now := eraOf(s)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil || c.era != now {
		c.slots, c.era, c.bytes = map[slotID]*slot{}, now, 0
	}
	return c.slots[id]
}

// add evicts at random. Requests walk the reports in order, so the oldest slot is the next that they need.
func (c *cache) add(id slotID, added *slot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.decodes += len(added.sources)
	c.remove(id)
	if added.bytes > c.limit {
		return
	}
	for other := range c.slots {
		if c.bytes+added.bytes <= c.limit {
			break
		}
		c.remove(other)
	}
	id.key = strings.Clone(id.key) // or it could keep a whole request in memory
	c.slots[id] = added
	c.bytes += added.bytes
}

// remove needs c.mu.
func (c *cache) remove(id slotID) {
	if old := c.slots[id]; old != nil {
		c.bytes -= old.bytes
		delete(c.slots, id)
	}
}
