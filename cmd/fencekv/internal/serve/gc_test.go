package serve

import "testing"

// If this fails, a large store needs too much memory, or a small one spends its time collecting
// garbage.
func TestGrowthFor(t *testing.T) {
	for _, live := range []int64{0, 1, 4 << 20, 63 << 20, 64 << 20, 65 << 20, 200 << 20, 256 << 20, 1 << 30, 1 << 40} {
		percent := int64(growthFor(live))
		if percent < minGrowth || percent > maxGrowth {
			t.Errorf("%d bytes live: %d %%", live, percent)
		}
		if grown := live * percent / 100; grown > max(garbage, live) {
			t.Errorf("%d bytes live: grows by %d at %d %%", live, grown, percent)
		}
	}
	if small, large := growthFor(1<<20), growthFor(1<<30); small != maxGrowth || large != minGrowth {
		t.Errorf("little live: %d %%, much live: %d %%", small, large)
	}
}

// If this fails, a million keys take more than 1.1 kB each.
func TestGrowthForAMillionKeys(t *testing.T) {
	const live = 700_000_000
	grown := func(live int64, percent int) int64 { return live + live*int64(percent)/100 }
	if heap := grown(live, growthFor(live)); heap > 1_000_000_000 {
		t.Errorf("the heap grows to %d bytes", heap)
	}
}

// If this fails, a calm node takes twice the memory of its contents, or a busy one collects too often.
func TestGrowthFollowsAllocations(t *testing.T) {
	const live = 400 << 20
	if calm, busy := growthAt(live, 10<<20), growthAt(live, 200<<20); calm != calmGrowth || busy != growthFor(live) {
		t.Errorf("calm: %d %%, busy: %d %%", calm, busy)
	}
}

// If this fails, a calm node with packed keys wastes memory, or another node collects too often.
func TestGrowthFollowsPointers(t *testing.T) {
	const live = 400 << 20
	for name, c := range map[string]struct {
		allocated, scannable int64
		want                 int
	}{
		"calm, few pointers":  {10 << 20, 30 << 20, leanGrowth},
		"calm, many pointers": {10 << 20, 200 << 20, calmGrowth},
		"busy, few pointers":  {200 << 20, 30 << 20, busyGrowth},
		"busy, many pointers": {200 << 20, 200 << 20, growthFor(live)},
	} {
		if got := growthWith(heapStats{live: live, scannable: c.scannable}, c.allocated); got != c.want {
			t.Errorf("%s: %d %%, want %d", name, got, c.want)
		}
	}
}

// If this fails, a bulk load needs several times the memory of its keys, or collections slow down a node
// that has few keys, has large values, or is starting.
func TestGarbageOfBusyNode(t *testing.T) {
	for name, c := range map[string]struct {
		heap      heapStats
		allocated int64
		want      int
	}{
		"bulk load":    {heapStats{live: 100 << 20, scannable: 14 << 20, stacks: 1 << 20}, 200 << 20, 64},
		"few keys":     {heapStats{live: 30 << 20, scannable: 10 << 20}, 200 << 20, maxGrowth},
		"large values": {heapStats{live: 100 << 20, scannable: 2 << 20}, 800 << 20, 200},
		"start":        {heapStats{live: 100 << 20, scannable: 14 << 20, starting: true}, 200 << 20, maxGrowth},
	} {
		if got := growthWith(c.heap, c.allocated); got != c.want {
			t.Errorf("%s: %d %%, want %d", name, got, c.want)
		}
	}
}

// If this fails, a collection falls into each delivery to a large fleet, and doubles its time.
func TestGarbageOfFleet(t *testing.T) {
	fleet := heapStats{live: 150 << 20, scannable: 60 << 20, stacks: 50 << 20}
	if got := growthWith(fleet, 10<<20); got != 100 {
		t.Errorf("%d %%, want 100", got)
	}
}
