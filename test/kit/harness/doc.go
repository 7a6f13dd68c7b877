// Package harness runs clusters of real fencekv processes for tests. It builds the binary and puts a
// proxy in front of each node that can cut or hold either direction. Package local starts the
// processes. The harness knows the product only from outside: its command line and its HTTP API.
//
// Starting, killing and calling nodes also works on macOS. Pauses, silences, disks, networks and clocks
// need Linux. Only there do the processes die with a test that is killed.
package harness
