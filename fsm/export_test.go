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

// Stride returns the most names that a task does in an entry.
func Stride(task Task) int { return strides[task] }

// ReplayedCode returns the code of a success that leaves a request record, or "" if a kind has none.
func ReplayedCode(k Kind) Code { return kinds[k].replayed }
