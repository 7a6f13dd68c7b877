package contract

import (
	"flag"
	"math/rand/v2"
	"regexp"
	"testing"
)

var fixedSeed = flag.Uint("contract.seed", 0, "the seed of the clients' jitter, instead of a random one")

// drawSeed returns the seed for a client's jitter, and prints it if the test fails. The Go client takes none,
// because neither math/rand/v2 nor the order of goroutines has one.
func drawSeed(t *testing.T) uint32 {
	seed := uint32(*fixedSeed)
	for seed == 0 {
		seed = rand.Uint32()
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to repeat it: go test ./test/clients/contract -run %q -contract.seed %d", regexp.QuoteMeta(t.Name()), seed)
		}
	})
	return seed
}
