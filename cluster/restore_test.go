package cluster

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/fsm"
)

// TestLeastNumber: the lowest number after a restore must be above all tokens issued before. So it
// must rise faster than tokens can be issued, and never be below the epoch that the operator gives,
// even if the clock is wrong.
func TestLeastNumber(t *testing.T) {
	noon := time.Date(2026, 12, 9, 12, 0, 0, 0, time.UTC)
	last := uint64(0)
	for _, after := range []time.Duration{0, time.Millisecond, time.Second, time.Hour - time.Millisecond, time.Hour, 10 * 365 * 24 * time.Hour} {
		n := epoch.Least(noon.Add(after), 0)
		if n < last+100 || n > fsm.MaxNumber/2 {
			t.Errorf("%s after noon it is %d, before %d", after, n, last)
		}
		last = n
	}
	for _, wrong := range []time.Time{time.Unix(0, 0), time.Date(2024, 12, 31, 0, 0, 0, 0, time.UTC), time.Date(2290, 1, 1, 0, 0, 0, 0, time.UTC)} {
		if n := epoch.Least(wrong, 7); n != 8*fsm.EpochSize {
			t.Errorf("in %s it is %d", wrong, n)
		}
	}
	if n := epoch.Least(noon, MaxMinEpoch); n != (MaxMinEpoch+1)*fsm.EpochSize {
		t.Errorf("above the highest epoch it is %d", n)
	}
}
