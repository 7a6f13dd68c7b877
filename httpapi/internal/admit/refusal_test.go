package admit

import (
	"testing"
	"time"
)

// If this fails, a node that refuses requests has no time left for anything else, or its
// callers wait longer than they must for a refusal.
func TestRefusalsArePaced(t *testing.T) {
	g := NewGate(t.Context(), Limits{})
	now := time.Now()
	for i := range int(maxRefusalDelay/refusalInterval) + 1 {
		if got, want := g.refusalDelay(now), time.Duration(i)*refusalInterval; got != want {
			t.Fatalf("refusal %d is delayed by %s, want %s", i, got, want)
		}
	}
	early := 0
	for range 10_000 {
		got := g.refusalDelay(now)
		if got < maxRefusalDelay || got >= 2*maxRefusalDelay {
			t.Fatalf("a refusal beyond the pace is delayed by %s", got)
		}
		if got < maxRefusalDelay*3/2 {
			early++
		}
	}
	if early < 4_000 || early > 6_000 {
		t.Errorf("%d of 10,000 refusals go out in the first half of the time, want about half", early)
	}
	if got := g.refusalDelay(now.Add(2 * maxRefusalDelay)); got != 0 {
		t.Errorf("a refusal after a quiet time is delayed by %s", got)
	}
}
