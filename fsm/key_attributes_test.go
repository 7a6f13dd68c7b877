package fsm

import (
	"strconv"
	"testing"
)

// If this fails, a value shows the reason of another write, or the reasons of all writes stay in
// memory for ever.
func TestAttributeCache(t *testing.T) {
	var c AttributeCache
	for i := range 3 * maxCachedAttributes {
		for _, want := range []Attributes{{Reason: strconv.Itoa(i)}, {}, {Deleted: true}} {
			if got := c.Share(want); *got != want {
				t.Fatalf("got %+v, want %+v", *got, want)
			}
		}
	}
	if len(c.known) > maxCachedAttributes {
		t.Errorf("the cache has %d attributes", len(c.known))
	}
}
