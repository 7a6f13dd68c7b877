package local

import "testing"

// If this fails, two clusters get the same port, and a node that was down can't start again. Among 600
// ports that are only probed, some would almost certainly repeat.
func TestNoAddressIsReturnedTwice(t *testing.T) {
	returned := map[string]bool{}
	for range 600 {
		free, err := FreeAddresses(1)
		if err != nil || returned[free[0]] {
			t.Fatalf("got %v after %d others: %v", free, len(returned), err)
		}
		returned[free[0]] = true
	}
}

// If this fails, a browser or a JavaScript client sometimes can't reach a local node.
func TestNoPortIsBlockedForFetch(t *testing.T) {
	const highestBlocked = 10_080
	if firstPort <= highestBlocked {
		t.Errorf("ports begin at %d, but fetch refuses %d", firstPort, highestBlocked)
	}
}
