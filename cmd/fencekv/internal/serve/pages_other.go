//go:build !linux || race

package serve

// adviseHugePages does nothing. The race detector would need memory for all addresses that it marks.
func adviseHugePages(int64) (lower, upper heapPieces) { return nil, nil }

func (heapPieces) setHuge(bool) {}
