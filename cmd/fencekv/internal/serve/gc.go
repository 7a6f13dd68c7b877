package serve

import "time"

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

// growthFor returns the percentage for a heap with this many live bytes.
func growthFor(live int64) int {
	percent := min(garbage, largeHeap-live) * 100 / max(live, 1)
	return int(min(max(percent, minGrowth), maxGrowth))
}

// A node that allocates slowly gains little from so much garbage. It keeps that of garbageTime, which is
// long compared with a collection. make bench NAME=footprint shows the effect.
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
	leanGarbage     = 8 << 20 // bytes, at least
	leanGrowth      = 10      // percent, at least
)

// One change wakes all connections at once, and a collection would delay them. So a node keeps space
// for that burst. The size of the stacks shows how many connections there are.
const (
	burstPerStack = 8        // bytes for each byte of the stacks
	burstGarbage  = 32 << 20 // bytes, at most
	// With thousands of connections, a collection takes as long as a delivery to all of them, and burstGarbage would
	// put one into each. See make bench NAME=fleet.
	fleetPerStack = 3
)

// A busy node trades memory for fewer collections. But the cost of one follows the pointers and the stacks far more
// than the size of the heap, so packed keys need little garbage. See the peak in make bench NAME=footprint.
const (
	busyHeap       = 160 << 20 // bytes, garbage included, that a busy node may always have
	busyGrowth     = 60        // percent, at least
	busyPerPointer = 4         // bytes of garbage for each scannable byte
	busyFrequency  = 4         // collections in paceEvery, at most
)

// busyGarbage returns how many bytes a busy node allocates between two collections.
func busyGarbage(heap heapStats, allocated int64) int64 {
	forCost := heap.scannable*busyPerPointer + heap.stacks*burstPerStack
	return max(leastGarbage, busyHeap-heap.live, heap.live*busyGrowth/100, forCost, allocated/busyFrequency)
}

// growthWith is growthAt for a heap whose contents are known.
func growthWith(heap heapStats, allocated int64) int {
	forFleet := min(int(heap.stacks*fleetPerStack*100/max(heap.live, 1)), growthFor(heap.live))
	return max(growthForLoad(heap, allocated), forFleet)
}

func growthForLoad(heap heapStats, allocated int64) int {
	usual := growthAt(heap.live, allocated)
	if allocated >= busyRate {
		if heap.starting { // nearly all that a start allocates stays, so a collection gains little
			return usual
		}
		return int(min(busyGarbage(heap, allocated)*100/max(heap.live, 1), int64(usual)))
	}
	burst := min(heap.stacks*burstPerStack, burstGarbage)
	steady := allocated * int64(leanGarbageTime/paceEvery)
	percent := max(leanGarbage, smallHeap-heap.live, heap.scannable/2, burst, steady) * 100 / max(heap.live, 1)
	return int(min(max(percent, leanGrowth), int64(usual)))
}
