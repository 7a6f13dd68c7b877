package cli

import "testing"

// TestStoreSize: if this fails, a store can outgrow its machine, and the kernel kills the node.
func TestStoreSize(t *testing.T) {
	for memory, want := range map[int64]int64{
		0:        1 << 30, // not known
		7 << 30:  1 << 30,
		16 << 20: LeastMaxSize,
	} {
		if got := StoreSizeFor(memory); got != want {
			t.Errorf("with %d bytes of memory a store may hold %d, want %d", memory, got, want)
		}
	}
}
