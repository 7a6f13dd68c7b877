package terraform

import (
	"crypto/rand"
	"runtime"
	"testing"
)

// If this fails, large states are copied again and again, and the pauses can cost a node its leadership.
func TestCompressMakesNoCopies(t *testing.T) {
	state := make([]byte, 8<<20)
	rand.Read(state)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := compress(state, maxPartBytes); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > 12<<20 {
		t.Errorf("8 MiB took %d bytes", used)
	}
}
