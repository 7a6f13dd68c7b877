// Package proxy causes the faults of a network in tests. TCP delays, holds and cuts bytes. HTTP
// forwards requests, for tests that pick out single ones. Port gives a server of the test the faults
// of a host or a NAT, and NameServer those of DNS.
package proxy
