package watch_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/fencekv/fencekv/internal/state/packing"
)

// If this fails, watchers that resume take more memory than the node allows them. The test measures
// the heap, so it must not be parallel.
func TestHistoryCountsItsMemory(t *testing.T) {
	defer packing.From(packing.From(1))
	const keys, watchers = 1_000, 20
	s := newTestStore(t, 1)
	for i := range 2 * keys {
		s.put(fmt.Sprint("app/", i%keys))
	}
	after := s.state().Revision() - keys
	before, counted := liveBytes(), 0
	for range watchers {
		counted += s.watch("app/", after).History()
	}
	if held := liveBytes() - before; held > counted*5/4 {
		t.Errorf("the watchers hold %d bytes, and count %d", held, counted)
	}
}

func liveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}
