package packing

import (
	"slices"
	"sync"
)

// largestKnown is above the size of any packed entry.
const largestKnown = 2048

// sizeClasses returns the sizes to which Go's allocator rounds up, in order. Only the capacity of a grown
// slice shows them.
var sizeClasses = sync.OnceValue(func() (sizes []int) {
	for size := 0; size < largestKnown; {
		size = cap(slices.Grow([]byte(nil), size+1))
		sizes = append(sizes, size)
	}
	return sizes
})

// Allocated returns how much memory so many bytes take. Above 2 KiB, it doesn't round them up.
func Allocated(bytes int) int {
	if bytes == 0 || bytes > largestKnown {
		return bytes
	}
	sizes := sizeClasses()
	i, _ := slices.BinarySearch(sizes, bytes)
	return sizes[i]
}
