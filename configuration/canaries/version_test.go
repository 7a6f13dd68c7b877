package canaries

import (
	"math/rand/v2"
	"testing"
)

// plainSet has a bit for each revision from 1 to 63.
type plainSet uint64

func (p plainSet) has(write uint64) bool { return p>>write&1 == 1 }

// randomVersion returns the same set in both forms.
func randomVersion(random *rand.Rand) (v version, plain plainSet) {
	for range random.IntN(6) {
		after, last := random.Uint64N(60), random.Uint64N(60)
		if random.IntN(2) == 0 {
			v, plain = v.union(only(last+1, after+1)), plain|2<<last|2<<after
			continue
		}
		v = v.union(between(after, last))
		for write := after + 1; write <= last; write++ {
			plain |= 1 << write
		}
	}
	return v, plain
}

// If this fails, a consumer gets a write that its version lacks, or equal versions differ in the record.
func TestVersionsAreSets(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		a, plainA := randomVersion(random)
		b, plainB := randomVersion(random)
		check := func(name string, v version, want plainSet) {
			t.Helper()
			for n, s := range v {
				touches := n > 0 && s[0] <= v[n-1][1]
				if touches || s[1] <= s[0] {
					t.Fatalf("seed %d: %s is %v, whose spans are empty, touch or are out of order", seed, name, v)
				}
			}
			var newest, complete uint64
			for write := uint64(1); write < 64; write++ {
				if want.has(write) {
					newest = write
				}
				if want.has(write) && complete == write-1 {
					complete = write
				}
				if v.has(write) != want.has(write) || v.newestUpTo(write) != newest {
					t.Fatalf("seed %d: %s is %v, and differs at %d from the set %b", seed, name, v, write, want)
				}
			}
			if v.newest() != newest || v.complete() != complete {
				t.Fatalf("seed %d: %s is %v, and has newest %d and complete %d, want %d and %d", seed, name, v, v.newest(), v.complete(), newest, complete)
			}
		}
		check("the union", a.union(b), plainA|plainB)
		check("the difference", a.without(b), plainA&^plainB)
		check("the gaps", a.gaps().without(upTo(63).gaps()), ^plainA)
		check("the first operand", a, plainA)
		check("the second operand", b, plainB)
	}
}
