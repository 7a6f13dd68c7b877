// Package socket makes reads and writes of TCP connections cheaper on Linux.
//
// Package net tells the Go scheduler about each system call, in case it blocks. In an idle process
// that wakes the scheduler's monitor thread, which costs more than the call. A node is idle between
// the steps of every read and write. Go's sockets never block, so the scheduler need not know.
package socket
