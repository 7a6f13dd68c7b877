package serve

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// simulatedHeap collects like Go's runtime, but never returns memory by itself.
type simulatedHeap struct {
	mu        sync.Mutex
	now       simulatedState
	collected chan struct{}
}

type simulatedState struct {
	heapStats
	garbage     int64
	percent     int
	smallPages  bool
	collections int
	shrinks     int
	settings    int // of the percentage; each stops all goroutines
}

// largeStore has 200,000 keys and few connections.
var largeStore = heapStats{live: 100 << 20, scannable: 16 << 20, stacks: 1 << 20, resident: 100 << 20}

// simulateHeap runs test on a paced heap that has been idle for a long time.
func simulateHeap(t *testing.T, stats heapStats, test func(*testing.T, *simulatedHeap)) {
	synctest.Test(t, func(t *testing.T) {
		h := &simulatedHeap{now: simulatedState{heapStats: stats}, collected: make(chan struct{})}
		go pace(t.Context(), h)
		time.Sleep(5*time.Minute + time.Millisecond)
		test(t, h)
	})
}

func (h *simulatedHeap) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *simulatedHeap) state() (s simulatedState) {
	h.locked(func() { s = h.now })
	return s
}

func (h *simulatedHeap) stats() heapStats { return h.state().heapStats }

func (h *simulatedHeap) nextCollection() (c <-chan struct{}) {
	h.locked(func() { c = h.collected })
	return c
}

func (h *simulatedHeap) setGrowth(percent int) {
	h.locked(func() {
		h.now.percent = percent
		h.now.settings++
	})
}

func (h *simulatedHeap) shrink() {
	h.locked(func() {
		h.collect()
		h.now.resident = h.now.live
		h.now.smallPages = true
		h.now.shrinks++
	})
}

func (h *simulatedHeap) expand() { h.locked(func() { h.now.smallPages = false }) }

func (h *simulatedHeap) collect() {
	h.now.garbage = 0
	h.now.collections++
	close(h.collected)
	h.collected = make(chan struct{})
}

// allocate makes so many bytes of garbage in a second, for the given time.
func (h *simulatedHeap) allocate(rate int64, d time.Duration) {
	const step = 10 * time.Millisecond
	bytes := rate / int64(time.Second/step)
	for range d / step {
		h.locked(func() {
			h.now.allocated += bytes
			h.now.garbage += bytes
			h.now.resident = max(h.now.resident, h.now.live+h.now.garbage)
			if h.now.garbage > h.now.live*int64(h.now.percent)/100 {
				h.collect()
			}
		})
		time.Sleep(step)
	}
}

// If this fails, a busy node is slow, or it keeps its memory after the load has fallen.
func TestPacerShrinksAfterLoad(t *testing.T) {
	simulateHeap(t, largeStore, func(t *testing.T, h *simulatedHeap) {
		before := h.state()
		const seconds = 120
		h.allocate(400<<20, seconds*time.Second)
		busy := h.state()
		collectsOften := busy.collections-before.collections > (seconds+1)*busyFrequency
		if collectsOften || busy.smallPages || busy.shrinks != before.shrinks {
			t.Errorf("the busy heap is held back: %+v", busy)
		}
		if busy.resident > 210<<20 {
			t.Errorf("the busy heap has %d MiB", busy.resident>>20)
		}
		h.allocate(4<<20, 15*time.Second)
		if s := h.state(); s.resident > 112<<20 || !s.smallPages {
			t.Errorf("the calm heap has %d MiB, small pages: %t", s.resident>>20, s.smallPages)
		}
	})
}

// If this fails, a node that has shrunk during a load keeps the garbage of the rest of that load.
func TestPacerShrinksAtRest(t *testing.T) {
	for name, rates := range map[string][]int64{
		"never busy":        {25 << 20},
		"busy after a lull": {100 << 20, 25 << 20, 100 << 20},
		"slower at the end": {100 << 20, 25 << 20},
	} {
		simulateHeap(t, largeStore, func(t *testing.T, h *simulatedHeap) {
			for _, rate := range rates {
				h.allocate(rate, 15*time.Second)
			}
			time.Sleep(15 * time.Second)
			if s := h.state(); s.resident != s.live || !s.smallPages {
				t.Errorf("%s: the heap at rest has %d MiB, small pages: %t", name, s.resident>>20, s.smallPages)
			}
		})
	}
}

// If this fails, a store that was filled slowly needs more memory at rest than one that was filled quickly.
func TestPacerShrinksOnceAfterSlowGrowth(t *testing.T) {
	simulateHeap(t, largeStore, func(t *testing.T, h *simulatedHeap) {
		before := h.state().shrinks
		for range 50 {
			h.locked(func() { h.now.live += 1 << 20 })
			h.allocate(5<<20, time.Second)
		}
		time.Sleep(15 * time.Second)
		if s := h.state(); s.resident != s.live {
			t.Errorf("the heap at rest has %d MiB, and its contents %d", s.resident>>20, s.live>>20)
		}
		time.Sleep(time.Hour)
		if got := h.state().shrinks - before; got != 1 {
			t.Errorf("the heap shrank %d times", got)
		}
	})
}

// If this fails, a node that never comes to rest keeps the memory of an earlier load. Plain HTTP reaches restRate with
// a few hundred writes a second.
func TestPacerShrinksUnderLighterLoad(t *testing.T) {
	simulateHeap(t, largeStore, func(t *testing.T, h *simulatedHeap) {
		h.allocate(30<<20, time.Minute)
		h.allocate(6<<20, 15*time.Second)
		if s := h.state(); s.resident > 115<<20 {
			t.Errorf("the heap has %d MiB", s.resident>>20)
		}
	})
}

// If this fails, a node keeps returning memory that it needs again before its next collection.
func TestPacerKeepsNeededMemory(t *testing.T) {
	fleet := largeStore
	fleet.stacks = 20 << 20
	for name, c := range map[string]struct {
		stats heapStats
		rate  int64 // in a second of work
		pause time.Duration
	}{
		"steady writes":      {largeStore, 20 << 20, 0},
		"few writes":         {largeStore, 1 << 20, 0},
		"changes to a fleet": {fleet, 25 << 20, 20 * time.Second},
	} {
		simulateHeap(t, c.stats, func(t *testing.T, h *simulatedHeap) {
			before := h.state().shrinks
			for range 100 {
				h.allocate(c.rate, time.Second)
				time.Sleep(c.pause)
			}
			if got := h.state().shrinks - before; got != 0 {
				t.Errorf("%s: the heap shrank %d times", name, got)
			}
		})
	}
}

// If this fails, an idle node uses the processor.
func TestPacerLeavesIdleHeapAlone(t *testing.T) {
	small := heapStats{live: 4 << 20, resident: 20 << 20}
	for stats, shrinks := range map[heapStats]int{small: 0, largeStore: 1} {
		simulateHeap(t, stats, func(t *testing.T, h *simulatedHeap) {
			want := h.state()
			want.shrinks = shrinks
			time.Sleep(time.Hour)
			if got := h.state(); got != want {
				t.Errorf("after an hour: %+v, want %+v", got, want)
			}
		})
	}
}

// If this fails, collections delay a burst of writes, or a change on its way to a fleet.
func TestPacerSparesBursts(t *testing.T) {
	fleet := largeStore
	fleet.stacks = 20 << 20
	for name, c := range map[string]struct {
		stats heapStats
		bytes int64
		most  int
	}{
		"writes":       {largeStore, 200 << 20, 3},
		"small change": {fleet, 30 << 20, 0},
		"large change": {fleet, 150 << 20, 1},
	} {
		simulateHeap(t, c.stats, func(t *testing.T, h *simulatedHeap) {
			before := h.state().collections
			h.allocate(2*c.bytes, time.Second/2)
			if got := h.state().collections - before; got > c.most {
				t.Errorf("%s: %d collections, want at most %d", name, got, c.most)
			}
		})
	}
}

// If this fails, each burst of a series has to get its memory from the system again.
func TestPacerShrinksSeldom(t *testing.T) {
	for pause, want := range map[time.Duration]int{8 * time.Second: 0, 14 * time.Second: 2} {
		simulateHeap(t, largeStore, func(t *testing.T, h *simulatedHeap) {
			before := h.state().shrinks
			for range 8 {
				h.allocate(100<<20, time.Second)
				time.Sleep(pause)
			}
			if got := h.state().shrinks - before; got != want {
				t.Errorf("with pauses of %s, the heap shrank %d times, want %d", pause, got, want)
			}
		})
	}
}

// If this fails, the pacer notices a burst only at its next tick.
func TestRuntimeHeapReportsCollections(t *testing.T) {
	collected := runtimeHeap{}.nextCollection()
	runtime.GC()
	select {
	case <-collected:
	case <-time.After(time.Minute):
		t.Error("the collection was not reported")
	}
}
