//go:build !race

package serve

import (
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"

	"golang.org/x/sys/unix"
)

// pieceSize is small, because Go clears a whole allocation if any part of it was used before.
const pieceSize = 4 << 20

// adviseHugePages asks Linux to use pages of 2 MiB when the heap grows by the next size bytes. Many
// systems do that only on request. In a virtual machine, three nodes with a million keys restart in
// 30 % less time with them (make bench NAME=restart).
//
// Go has no setting for this. So the function allocates the addresses, marks them and frees them
// again. It never touches them, so that takes no memory.
//
// The lower pieces also help a busy node. Take the advice back for the upper ones after the start,
// whose garbage leaves holes there. Linux would fill these again to make huge pages.
func adviseHugePages(size int64) (lower, upper heapPieces) {
	const lowerEnd = 768 << 20
	mode, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	if !strings.Contains(string(mode), "[madvise]") || strings.Contains(os.Getenv("GODEBUG"), "disablethp=1") {
		return nil, nil
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	pieces := make([][]byte, size/pieceSize)
	for i := range pieces {
		pieces[i] = make([]byte, pieceSize)
		switch address := reflect.ValueOf(pieces[i]).Pointer(); {
		case i >= lowerEnd/pieceSize:
			upper = append(upper, address)
		case i >= smallHeap/pieceSize:
			lower = append(lower, address)
		}
	}
	lower.setHuge(true)
	upper.setHuge(true)
	clear(pieces)
	runtime.GC()
	return lower, upper
}

// setHuge tells Linux whether to use huge pages from now on. Those that exist stay.
func (pieces heapPieces) setHuge(huge bool) {
	advice := uintptr(unix.MADV_NOHUGEPAGE)
	if huge {
		advice = unix.MADV_HUGEPAGE
	}
	for _, address := range pieces {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, address, pieceSize, advice) // the node also works without it
	}
}
