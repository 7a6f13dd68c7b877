package fsm

import "testing"

// ShortenStrides lets the tasks do only n names or waiters in an entry, until the test ends. So small stores
// have sweeps. The test must not be parallel.
func ShortenStrides(t *testing.T, n int, tasks ...Task) {
	before := strides
	t.Cleanup(func() { strides = before })
	for _, task := range tasks {
		if strides[task] = n; task == TaskServe {
			strides[task] *= stepsOfWaiter
		}
	}
}

// Thresholds say from which size on a store has the forms of a large one.
type Thresholds struct {
	BusyCount, BusyLoad        int64 // for short records
	FullKeyNode, SparseKeyNode int
}

// CurrentThresholds returns those in force.
func CurrentThresholds() Thresholds {
	return Thresholds{busyCount, busyLoad, fullKeyNode, sparseKeyNode}
}

// SetThresholds replaces them, and returns those before. The test must not be parallel.
func SetThresholds(to Thresholds) (before Thresholds) {
	before = CurrentThresholds()
	busyCount, busyLoad, fullKeyNode, sparseKeyNode = to.BusyCount, to.BusyLoad, to.FullKeyNode, to.SparseKeyNode
	return before
}

// HasSplitTree reports whether the keys of s are in several nodes.
func HasSplitTree(s *State) bool { return s.entries.root != nil && !s.entries.root.isLeaf() }

// Stride returns the most names that a task does in an entry.
func Stride(task Task) int { return strides[task] }

// ReplayedCode returns the code of a success that leaves a request record, or "" if a kind has none.
func ReplayedCode(k Kind) Code { return kinds[k].replayed }
