package raftfix

import (
	"testing"
	"time"
)

// If this fails, one stall passes for a slow disk, and a failed transfer blocks writes for too long. Or a slow disk
// passes for a quick one, and transfers to it time out.
func TestWriteTime(t *testing.T) {
	type call struct{ began, took time.Duration }
	const ms, s = time.Millisecond, time.Second
	for name, c := range map[string]struct {
		calls []call
		want  time.Duration
	}{
		"one slow write":               {[]call{{0, ms}, {s, s}}, ms},
		"one stall delays three calls": {[]call{{0, ms}, {s, 3 * s}, {2 * s, 2 * s}, {3 * s, s}}, ms},
		"slow disk":                    {[]call{{0, s}, {s, 2 * s}}, s},
		"slow disk that is never idle": {[]call{{0, 2 * s}, {s, 2 * s}, {2 * s, 2 * s}, {3 * s, 2 * s}}, 2 * s},
		"disk that has recovered":      {[]call{{0, s}, {s, s}, {2 * s, ms}}, ms},
	} {
		timers, start := newTimers(nil, nil), time.Unix(0, 0)
		for _, call := range c.calls {
			timers.noteWrite("n1", start.Add(call.began), call.took)
		}
		if got := timers.writeTime("n1"); got != c.want {
			t.Errorf("%s: a write takes %s, want %s", name, got, c.want)
		}
	}
}
