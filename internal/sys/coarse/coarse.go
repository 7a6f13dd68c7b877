// Package coarse lets regular timers fire together.
//
// To wake a sleeping process costs more than most checks that it then makes. An idle node has about twenty of those,
// so they share their wake-ups. See make bench NAME=idle.
package coarse

import "time"

// Grain is the time between two moments at which coarse timers fire.
const Grain = 100 * time.Millisecond

// Wait returns a wait that ends at the moment nearest to the end of d. It differs from d by at most half of Grain,
// whatever the wall clock does. In a loop of whole grains, these differences don't add up. Less than Grain stays exact.
func Wait(d time.Duration) time.Duration {
	if d < Grain {
		return d
	}
	now := time.Now().Round(0)
	return now.Add(d).Round(Grain).Sub(now)
}
