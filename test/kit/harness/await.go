package harness

import (
	"testing"
	"time"
)

// Patience is how long a test waits for something that must happen. It is long, so that no test
// fails only because the machine is busy.
const Patience = 90 * time.Second

// Await waits until met returns true. It fails the test if that takes longer than Patience.
func Await(t testing.TB, what string, met func() bool) {
	t.Helper()
	for end := time.Now().Add(Patience); !met(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited %s for %s", Patience, what)
		}
	}
}
