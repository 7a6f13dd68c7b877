package serve

import (
	"context"
	"slices"
	"time"
)

// Go returns free memory slowly, and Linux fills the holes in huge pages again. So a node that has
// become calm shrinks its heap, and again whenever it has memory to spare. If it comes to rest soon
// after that, it shrinks once more. make bench NAME=footprint shows the effect.
const (
	calmTime    = 10 * time.Second // below busyRate, before a node counts as calm
	restRate    = busyRate / 8     // a node that stays below it for calmTime is at rest
	shrinkEvery = time.Minute      // at most, for each of the two reasons, so that a series of bursts doesn't pay for each
	smallHeap   = 32 << 20         // bytes that are not worth shrinking, and get no huge pages
)

// heapStats describes a heap, in bytes.
type heapStats struct {
	live      int64 // at the last collection
	allocated int64 // since the process started
	scannable int64 // may have pointers, and includes the garbage since the last collection
	stacks    int64 // of all goroutines
	resident  int64 // objects, garbage, and free pages that the system has not got back

	starting bool // the node is building its state
}

// pacedHeap is what a pacer controls.
type pacedHeap interface {
	stats() heapStats
	// nextCollection returns a channel that is closed after the next garbage collection.
	nextCollection() <-chan struct{}
	setGrowth(percent int)
	// shrink ends huge pages, collects garbage, and returns all free memory to the system.
	shrink()
	// expand asks for huge pages again.
	expand()
}

// pacer fits a heap to the rate of allocations. It follows a rising rate at once, and a falling one
// within calmTime. Rates are bytes in paceEvery.
type pacer struct {
	heap pacedHeap

	tickedAt time.Time
	counted  int64   // heapStats.allocated at that time
	recent   []int64 // the rate at each tick in calmTime
	rate     int64   // smoothed
	percent  int

	shrunk   bool // and not busy since
	shrunkAt time.Time
	restedAt time.Time // of the last shrink at rest
	kept     int64     // heapStats.live at the last shrink
}

// pace controls heap until ctx ends.
func pace(ctx context.Context, heap pacedHeap) {
	p := &pacer{heap: heap, recent: make([]int64, calmTime/paceEvery)}
	p.counted = heap.stats().allocated // adviseHugePages has allocated much, but that is no load
	p.record(garbage)                  // a start allocates much
	tick := time.Tick(paceEvery)
	collected := heap.nextCollection()
	for stats := heap.stats(); ; {
		p.adjust(stats)
		select {
		case <-ctx.Done():
			return
		case <-collected: // a burst would cause many more collections before the next tick
			collected = heap.nextCollection()
			stats = heap.stats()
		case <-tick:
			scannable := stats.scannable // the garbage must not count, or it would be a reason for more of it
			stats = heap.stats()
			stats.scannable = scannable
			p.record(stats.allocated - p.counted)
			p.counted = stats.allocated
		}
	}
}

// record adds the rate of one tick.
func (p *pacer) record(rate int64) {
	p.tickedAt = time.Now()
	p.recent = append(p.recent[1:], rate)
	p.rate = min(max(rate, p.rate/4*3), slices.Max(p.recent))
}

func (p *pacer) adjust(stats heapStats) {
	rate := max(p.rate, stats.allocated-p.counted)
	// Soon after a tick, a burst has allocated only a part of its rate.
	passed := min(max(time.Since(p.tickedAt), paceEvery/busyFrequency), paceEvery)
	expected := int64(float64(stats.allocated-p.counted) * float64(paceEvery) / float64(passed))
	if percent := growthWith(stats, max(rate, expected)); percent != p.percent {
		p.heap.setGrowth(percent)
		p.percent = percent
	}
	peak := max(rate, slices.Max(p.recent))
	calm, atRest := peak < busyRate, peak < restRate
	// The heap would soon grow back to its size at the next collection, so only more is spare.
	hasSpare := stats.resident > stats.live*int64(100+growthWith(stats, peak))/100+leanGarbage
	mayGain := hasSpare || !p.shrunk // huge pages take more than the stats show
	hasCalmed := calm && mayGain && time.Since(p.shrunkAt) >= shrinkEvery
	// A slow load leaves less than hasSpare asks for, but it ends with free pages that a resting node never needs.
	hasGrown := stats.live > p.kept*(100+leanGrowth)/100+leanGarbage
	isUntidy := hasSpare || hasGrown
	hasRested := atRest && isUntidy && time.Since(p.restedAt) >= shrinkEvery
	switch {
	case p.shrunk && !calm:
		p.heap.expand()
		p.shrunk = false
	case stats.resident <= smallHeap:
	case hasCalmed, hasRested:
		p.heap.shrink()
		p.shrunk, p.shrunkAt, p.kept = true, time.Now(), stats.live
		if atRest {
			p.restedAt = p.shrunkAt
		}
	}
}
