package memory

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
)

// If this fails, a node accepts many long requests when it has no memory for them, or few when it has.
func TestIsShort(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 20))
	for bytes, want := range map[int]bool{1 << 20: false, 40 << 20: true} {
		live := make([]byte, bytes)
		if runtime.GC(); IsShort() != want {
			t.Errorf("with %d bytes in use: %v", bytes, !want)
		}
		runtime.KeepAlive(live)
	}
}

// If this fails, the kernel kills a node whose garbage could have been collected, or a node ignores
// the operator's GOMEMLIMIT.
func TestLimitRuntime(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for _, test := range []struct {
		variable               string
		before, available      int64
		limit, ofSixteen, tiny int64
	}{
		{"", math.MaxInt64, 0, math.MaxInt64, 64 << 20, 64 << 20},
		{"", math.MaxInt64, 320 << 20, 272 << 20, 17 << 20, leastShare},
		{"512MiB", 512 << 20, 320 << 20, 512 << 20, 32 << 20, leastShare},
		{"off", math.MaxInt64, 320 << 20, math.MaxInt64, 64 << 20, 64 << 20},
	} {
		t.Setenv("GOMEMLIMIT", test.variable)
		debug.SetMemoryLimit(test.before) // as the runtime does when it starts
		got := [3]int64{LimitRuntime(test.available), Share(64<<20, 16), Share(64<<20, 1000)}
		if want := [3]int64{test.limit, test.ofSixteen, test.tiny}; got != want {
			t.Errorf("GOMEMLIMIT=%s and %d bytes: limit and shares are %d, want %d", test.variable, test.available, got, want)
		}
	}
	if runtime.GOOS == "linux" && Available() < 1<<20 {
		t.Errorf("this machine is said to have %d bytes", Available())
	}
}
