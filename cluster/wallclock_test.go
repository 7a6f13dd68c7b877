package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// If this fails, a clock jumps unnoticed, or somebody is woken up because a process was paused.
func TestClockSteps(t *testing.T) {
	var now, ahead, pause time.Duration
	w := &clockWatch{log: hclog.NewNullLogger(), elapsed: func() time.Duration { return now }, wall: func() time.Time {
		wall := time.Unix(1e9, 0).Add(now + ahead)
		now += pause
		return wall
	}}
	for _, c := range []struct {
		name        string
		step, pause time.Duration
		want        ClockSteps
	}{
		{name: "start"},
		{name: "drift", step: 300 * time.Millisecond},
		{name: "more drift", step: 300 * time.Millisecond},
		{name: "paused between the readings", pause: time.Minute},
		{name: "forward", step: time.Hour, want: ClockSteps{Count: 1, Last: time.Hour}},
		{name: "stays wrong", want: ClockSteps{Count: 1, Last: time.Hour, Ago: time.Second}},
		{name: "back", step: -time.Second, want: ClockSteps{Count: 2, Last: -time.Second}},
	} {
		now, ahead, pause = now+time.Second, ahead+c.step, c.pause
		w.compare()
		if got := w.steps(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
