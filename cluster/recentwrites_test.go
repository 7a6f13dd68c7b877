package cluster

import (
	"testing"
	"time"
)

// If this fails, the doctor misses a disk that has become slow, or still blames one that was replaced.
func TestRecentWrites(t *testing.T) {
	const fast, slow = time.Millisecond, time.Second
	var now time.Duration
	r := &recentWrites{elapsed: func() time.Duration { return now }}
	for _, c := range []struct {
		name       string
		idle, took time.Duration
		writes     int
		want       LogWrites
	}{
		{"busy", 0, fast, 900, LogWrites{900, fast, fast}},
		{"slow", 0, slow, 2, LogWrites{902, slow, slow}},
		{"cured", 30 * time.Second, fast, 1, LogWrites{1, fast, fast}},
		{"idle", 30 * time.Second, 0, 0, LogWrites{}},
	} {
		now += c.idle
		for range c.writes {
			now += c.took
			r.add(c.took)
		}
		if got := r.summary(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
