// Package memory keeps a node within the memory of its machine or container.
//
// A node tells Go's runtime the limit when it starts, and all caches and buffers take their sizes
// from there. So they also follow GOMEMLIMIT, and have their usual sizes in a process without a limit.
package memory

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Available returns how many bytes this process may use: the lowest limit of its control group and
// those above it, or the memory of the machine. It returns 0 if the system does not say.
func Available() int64 {
	bytes := ofMachine()
	if limit, err := memlimit.FromCgroup(); err == nil && limit <= math.MaxInt64 && (bytes == 0 || int64(limit) < bytes) {
		return int64(limit)
	}
	return bytes
}

// Usable returns how many of the available bytes Go's runtime may use. The rest is for the program's
// code, for the kernel's buffers, and for what is allocated while the collector runs.
func Usable(available int64) int64 { return max(available/2, available-available/10-16<<20) }

// LimitRuntime makes the garbage collector keep the process within the available bytes, and returns
// the runtime's limit. It changes nothing if GOMEMLIMIT is set, or if available is 0.
func LimitRuntime(available int64) (limit int64) {
	if available > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(Usable(available))
	}
	return debug.SetMemoryLimit(-1)
}

// IsShort reports whether the last garbage collection left more than half of the runtime's limit in use.
func IsShort() bool {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return int64(live[0].Value.Uint64()) > debug.SetMemoryLimit(-1)/2
}

// leastShare is enough for the largest log entry, and for the largest call between nodes.
const leastShare = 8 << 20

// Share returns the size of a cache or buffer: usual, but at most one of so many parts of the
// runtime's limit. It takes a lock of the runtime, so keep the result where speed matters.
func Share(usual, parts int64) int64 {
	return min(usual, max(leastShare, debug.SetMemoryLimit(-1)/parts))
}
