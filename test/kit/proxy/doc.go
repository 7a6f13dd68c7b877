// Package proxy causes the faults of a network in tests. TCP delays, holds and cuts bytes. HTTP
// forwards requests, for tests that pick out single ones.
package proxy
