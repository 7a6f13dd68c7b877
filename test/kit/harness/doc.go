// Package harness runs clusters of real fencekv processes for tests. It builds the binary and puts a
// proxy in front of each node that can cut or hold either direction. Package local starts the
// processes. The harness knows the product only from outside: its command line and its HTTP API.
//
// It needs Linux, where /proc shows that a process is paused, and where the processes die with the
// test that started them.
package harness
