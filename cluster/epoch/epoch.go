// Package epoch says where the tokens and revisions of a store begin.
package epoch

import (
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// Max is the highest epoch that a clock or an operator can ask for. Enough numbers remain above it.
const Max = 900_000

// Least returns the number above which tokens and revisions must continue in a new or restored store.
//
// It follows the wall clock, so that two clusters restored from one file do not issue the same
// tokens, although they cannot know of each other. The epoch is the hour, counted from 2025-01-01
// UTC, and each millisecond within the hour has a hundred numbers. If the clock is wrong, only this
// protection is lost: numbers always continue above all that the image and the store contain.
func Least(wall time.Time, minEpoch uint64) uint64 {
	least := (minEpoch + 1) * fsm.EpochSize
	since := wall.Sub(time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC))
	hour := since / time.Hour
	if hour < 0 || hour > Max {
		return least
	}
	return max(least, uint64(hour+1)*fsm.EpochSize+uint64(since%time.Hour/time.Millisecond)*100)
}
