package serve

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// The garbage collector runs when the heap has grown by a percentage of the live data. No fixed
// percentage fits: with 100, the default of Go, a small store would collect many times a second.
// With 400, a large one would take five times its size. So the percentage is chosen to allow the
// same amount of garbage at any size, and less in a heap that is large already. Near its memory
// limit, the runtime collects earlier. In make bench-peers, 256 callers write 13 % more than with
// Go's default.
const (
	garbage   = 512 << 20 // bytes between two collections; half as much costs writes in make bench-peers
	largeHeap = 940 << 20 // bytes, garbage included, from which there is less garbage
	maxGrowth = 400       // percent, while little is live
	minGrowth = 35        // percent, however much is live
	paceEvery = time.Second
)

const (
	startHeap    = 1536 << 20 // bytes that get huge pages during the start, but at most a quarter of the memory
	longestStart = time.Minute
)

// growthFor returns the percentage for a heap with this many live bytes.
func growthFor(live int64) int {
	percent := min(garbage, largeHeap-live) * 100 / max(live, 1)
	return int(min(max(percent, minGrowth), maxGrowth))
}

// A node that allocates slowly gains little from so much garbage. It keeps that of garbageTime, which is
// long compared with a collection. The row memory of make bench-peers shows the effect.
const (
	garbageTime  = 5 * time.Second
	leastGarbage = 64 << 20 // bytes; enough for the start of a burst
	calmGrowth   = 20       // percent, however slowly it allocates
)

// growthAt is growthFor for a node that allocates so many bytes in paceEvery.
func growthAt(live, allocated int64) int {
	percent := max(leastGarbage, allocated*int64(garbageTime/paceEvery)) * 100 / max(live, 1)
	return int(min(max(percent, calmGrowth), int64(growthFor(live))))
}

// Packed keys have few pointers, and are quick to collect (BenchmarkKeyMemory in fsm). So a node with time to
// spare keeps less garbage, unless much of its heap has pointers.
const (
	busyRate        = 32 << 20 // bytes in paceEvery, from which a node has no time to spare
	leanGarbageTime = 2 * time.Second
	leanGarbage     = 32 << 20 // bytes, at least
	leanGrowth      = 10       // percent, at least
)

// growthWith is growthAt for a heap of which so many bytes may have pointers, garbage included.
func growthWith(live, allocated, scannable int64) int {
	usual := growthAt(live, allocated)
	if allocated >= busyRate {
		return usual
	}
	percent := max(leanGarbage, scannable/2, allocated*int64(leanGarbageTime/paceEvery)) * 100 / max(live, 1)
	return int(min(max(percent, leanGrowth), int64(usual)))
}

// adviseOnce guards adviseHugePages. A second call would touch all the memory of the first.
var adviseOnce sync.Once

// paceCollector adjusts the percentage to the heap in the background, until ctx ends. Call replayed
// when the node has built its state. It does nothing if GOGC is set.
func paceCollector(ctx context.Context, memory int64) (replayed func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	begin := time.Now()
	trimAdvice := func() {}
	adviseOnce.Do(func() { trimAdvice = adviseHugePages(min(startHeap, memory/4)) })
	starting, started := context.WithTimeout(ctx, longestStart)
	go pace(ctx)
	go func() {
		<-starting.Done()
		trimAdvice()
		debug.FreeOSMemory() // Go would keep the garbage of the start resident for minutes
	}()
	// The callers who have waited for the start are served before the first collection.
	return func() { time.AfterFunc(time.Since(begin)/4, started) }
}

// pace keeps the percentage at what growthWith returns, until ctx ends. It follows a rising rate of
// allocations at once, and a falling one slowly. A start allocates much.
func pace(ctx context.Context) {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	current, rate, before := 0, int64(garbage), int64(0)
	for tick := time.Tick(paceEvery); ; {
		metrics.Read(heap)
		live, total := int64(heap[0].Value.Uint64()), int64(heap[1].Value.Uint64())
		rate, before = max(total-before, rate/4*3), total
		if percent := growthWith(live, rate, int64(heap[2].Value.Uint64())); percent != current {
			debug.SetGCPercent(percent)
			current = percent
		}
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}
