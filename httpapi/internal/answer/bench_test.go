package answer

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
)

// BenchmarkAnswer makes the JSON that answers a write.
func BenchmarkAnswer(b *testing.B) {
	a := &Sender{name: "n1"}
	d := &fsm.Decision{
		Op: fsm.KindPut, Outcome: fsm.OutcomeApplied, Resource: "orders/1207", RequestID: "0ecfefa3f5b54604bd5a12e3ef8b1207",
		Revision: 8812, Version: 3, Token: 1207, MaxToken: 1207, ClockMs: 88_120, WallMs: 1_780_000_000_000,
	}
	var text []byte
	b.ReportAllocs()
	for b.Loop() {
		text = call.AppendJSON(text[:0], a.decisionBody(&call.Call{}, d))
	}
}
