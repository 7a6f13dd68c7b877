package fsm

import (
	"cmp"
	"strings"
)

// deadline is a time on the cluster clock at which something happens to a resource or key.
type deadline struct {
	atMs     int64
	resource string
	request  string // whose wait ends; empty if it isn't about a waiter
	absence  bool   // the request's Absence ends, not its wait
	lifetime bool   // the Lifetime of the key ends, not a lock on it
}

func deadlineBefore(a, b deadline) bool {
	if a.atMs != b.atMs {
		return a.atMs < b.atMs
	}
	if order := cmp.Or(strings.Compare(a.resource, b.resource), strings.Compare(a.request, b.request)); order != 0 {
		return order < 0
	}
	return b.absence && !a.absence || b.lifetime && !a.lifetime
}

func newDeadlines() sortedSet[deadline] { return newSortedSet(deadlineBefore) }
