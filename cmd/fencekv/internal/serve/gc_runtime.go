package serve

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	startHeap    = 1536 << 20 // bytes that get huge pages during the start, but at most a quarter of the memory
	longestStart = time.Minute
)

// adviseOnce guards adviseHugePages. A second call would touch all the memory of the first.
var adviseOnce sync.Once

// paceCollector adjusts the percentage to the heap in the background, until ctx ends. Call replayed
// when the node has built its state. It does nothing if GOGC is set.
func paceCollector(ctx context.Context, memory int64) (replayed func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	begin := time.Now()
	var lower, upper heapPieces
	adviseOnce.Do(func() { lower, upper = adviseHugePages(min(startHeap, memory/4)) })
	starting, started := context.WithTimeout(ctx, longestStart)
	go pace(ctx, runtimeHeap{pieces: lower, starting: starting})
	go func() {
		<-starting.Done()
		upper.setHuge(false)
		debug.FreeOSMemory() // Go would keep the garbage of the start resident for minutes
	}()
	// The callers who have waited for the start are served before the first collection.
	return func() { time.AfterFunc(time.Since(begin)/4, started) }
}

// heapPieces are the addresses of the parts of the heap that may get huge pages.
type heapPieces []uintptr

// runtimeHeap is the pacedHeap of this process.
type runtimeHeap struct {
	pieces   heapPieces
	starting context.Context // ends with the start
}

func (h runtimeHeap) stats() heapStats {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/scan/heap:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return heapStats{
		live: value(0), allocated: value(1), scannable: value(2), stacks: value(3), resident: value(4) + value(5),
		starting: h.starting.Err() == nil,
	}
}

func (runtimeHeap) nextCollection() <-chan struct{} {
	collected := make(chan struct{})
	// The object is a pointer, because tiny objects without one share their memory with live ones.
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)
	return collected
}

func (runtimeHeap) setGrowth(percent int) { debug.SetGCPercent(percent) }

func (h runtimeHeap) shrink() {
	h.pieces.setHuge(false)
	go debug.FreeOSMemory() // the pacer must notice a burst meanwhile
}

func (h runtimeHeap) expand() { h.pieces.setHuge(true) }
