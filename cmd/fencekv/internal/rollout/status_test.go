package rollout

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, on-call believes that a sick canary still has the previous values.
func TestRunningRevision(t *testing.T) {
	for name, test := range map[string]struct {
		report wire.ConsumerReport
		want   string
	}{
		"a refusal keeps the old values": {wire.ConsumerReport{Revision: 9, Running: 5}, "5"},
		"a sick canary has the change":   {wire.ConsumerReport{Revision: 9, Running: 5, Sick: true}, "9"},
		"it was held back when healthy":  {wire.ConsumerReport{Revision: 12, Running: 9, RunningHeld: []uint64{9}, Sick: true}, "9"},
		"it is sick, and held back":      {wire.ConsumerReport{Revision: 12, Held: []uint64{9}, Running: 5, Sick: true}, "before 9"},
		"its first checks fail":          {wire.ConsumerReport{State: wire.ConsumerTrying, Revision: 9, Running: 5, CheckFailure: "500"}, "9"},
	} {
		if got := describeRunning(&wire.Consumer{ConsumerReport: test.report}, 9); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
