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

// adviseHugePages asks Linux to use pages of 2 MiB when the heap grows by the next size bytes. Many
// systems do that only on request. In a virtual machine, three nodes with a million keys restart in
// 30 % less time with them (make bench NAME=restart).
//
// Go has no setting for this. So the function allocates the addresses, marks them and frees them
// again. It never touches them, so that takes no memory.
//
// Call trim after the start. It takes the advice back for the upper addresses, where the garbage of
// the start leaves holes. Linux would fill these again to make huge pages.
func adviseHugePages(size int64) (trim func()) {
	const (
		piece = 4 << 20   // Go clears a whole allocation if any part of it was used before
		small = 32 << 20  // a small heap keeps its small pages
		kept  = 768 << 20 // by trim
	)
	mode, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	if !strings.Contains(string(mode), "[madvise]") || strings.Contains(os.Getenv("GODEBUG"), "disablethp=1") {
		return func() {}
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	pieces := make([][]byte, size/piece)
	var upper []uintptr
	for i := range pieces {
		if pieces[i] = make([]byte, piece); i >= small/piece {
			_ = unix.Madvise(pieces[i], unix.MADV_HUGEPAGE) // without it the node is only slower
		}
		if i >= kept/piece {
			upper = append(upper, reflect.ValueOf(pieces[i]).Pointer())
		}
	}
	clear(pieces)
	runtime.GC()
	return func() {
		for _, address := range upper {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, address, piece, unix.MADV_NOHUGEPAGE)
		}
	}
}
