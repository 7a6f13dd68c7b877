// Package seed makes property tests try the same cases in every run. The flag -rapid.seed chooses
// other ones, also in tests that don't use rapid.
package seed

import (
	"flag"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

// Get returns the seed of this run.
func Get() uint64 { return chosen() }

// chosen sets the flag unless it is given. Otherwise rapid would draw a new seed each time.
var chosen = sync.OnceValue(func() uint64 {
	seed := flag.Lookup("rapid.seed").Value.(flag.Getter)
	if seed.Get() == uint64(0) {
		_ = seed.Set("1") // it is a number
	}
	return seed.Get().(uint64)
})

// Check is rapid.Check with the seed of this run.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	t.Log("-rapid.seed", Get())
	rapid.Check(t, property)
}
