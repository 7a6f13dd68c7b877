// Package network runs one table of network faults against every client and each of its transports, with
// real connections, the system's resolver and default settings. The table is in faults_test.go.
//
// All cases run side by side, in real time. Each has its own client, and its own site: a few nodes, a
// name, and perhaps a proxy. The nodes of all sites pass their requests on to one real store, so the
// cluster always commits. Clients run in a private mount namespace, where the test's name server is the
// only one. That needs root.
//
//	go test ./test/clients/contract/network -run 'TestFaultsOfNetworks/python/NAT'
//
// A client needs a driver: a program that reads lines "ID CLIENT CALL ARGUMENTS…", and runs each at once.
// When a call ends, the driver prints its ID, followed by the error if it has failed.
//
//	ping                 does nothing
//	open ENDPOINTS CA    creates the client
//	get KEY, put KEY     make one call
//	lock KEY             takes a lock
//	held                 fails if that lock was lost
//	register KEY         begins a registration
//	follow LAYER         follows configuration
//	changed              fails unless that configuration has the key "changed"
//	watch KEY REVISION   waits for the first change after the revision
//	close                ends the lock, the registration, the configuration and the client
package network
