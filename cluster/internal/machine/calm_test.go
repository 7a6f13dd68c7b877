package machine

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, a node under steady writes takes eight times as many snapshots, or a resting one takes none.
func TestCalmEndsWithWrites(t *testing.T) {
	for _, interval := range []time.Duration{20 * time.Millisecond, time.Second, 5 * time.Second} {
		var c calm
		var now, lasts time.Duration
		var index float64
		for _, phase := range []struct {
			rate   float64
			isCalm bool
		}{{800, false}, {0, true}, {200, false}, {30, true}} {
			for end := now + 2*calmTime; now < end; {
				now, index = now+interval, index+phase.rate*interval.Seconds()
				lasts = c.look(now, uint64(index))
			}
			if (lasts >= calmTime) != phase.isCalm {
				t.Errorf("with looks every %s, %v entries a second are a calm of %s", interval, phase.rate, lasts)
			}
		}
	}
}

// If this fails, a start applies a long log although the node had time for a snapshot, or a calm node takes needless ones.
func TestSnapshotIsDueSoonerInCalm(t *testing.T) {
	for _, c := range []struct {
		behind, least uint64
		held          int64
		due           bool
	}{
		{32_767, 262_144, 0, false},
		{32_768, 262_144, 600_000, true},
		{32_768, 262_144, 6_400_000, false},
		{100_000, 262_144, 6_400_000, true},
		{100_000, 1_000_000, 0, false},
		{63, 64, 0, false},
	} {
		var b backlog
		if got := b.dueInCalm(&fsm.Head{Index: c.behind, Held: c.held}, c.least); got != c.due {
			t.Errorf("%+v: due %t", c, got)
		}
	}
}
