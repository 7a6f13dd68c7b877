// Package packing says whether the stores of this process pack their entries, see fsm/key_packed.go. That
// only saves memory and decides nothing, so replicas may differ in it.
//
// It is off until a node turns it on. A packed entry has a new address each time it is read, and other
// programs that import package fsm may compare addresses.
package packing

import "sync/atomic"

// LargeStore is the number of keys from which a node packs entries. Below it, there is little to save, and
// whole entries are quicker to read.
const LargeStore = 20_000

var leastKeys atomic.Int64 // 0 for never

// From lets stores with at least so many keys pack entries, or none if that is 0. It returns the number before.
func From(keys int) (before int) { return int(leastKeys.Swap(int64(keys))) }

// IsOn reports whether any store may have packed entries.
func IsOn() bool { return leastKeys.Load() > 0 }

// Applies reports whether a store with so many keys packs entries.
func Applies(keys int) bool { return IsOn() && int64(keys) >= leastKeys.Load() }
