// Package socket has what a node needs of TCP connections beyond package net. Most of it works only on
// Linux.
//
// [Direct] makes reads and writes cheaper. Package net tells the Go scheduler about each system call, in
// case it blocks. In an idle process that wakes the scheduler's monitor thread, which costs more than the
// call. A node is idle between the steps of every read and write. Go's sockets never block, so the
// scheduler need not know. In make bench-peers, one caller writes 5 to 8 % more, and 16 callers read 9 % more.
//
// Only nodes use it, because it needs package unsafe.
package socket
