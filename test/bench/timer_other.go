//go:build !linux

package main

import "time"

// preciseTimer uses Go's own timers.
type preciseTimer struct{}

func newPreciseTimer() (preciseTimer, error) { return preciseTimer{}, nil }
func (preciseTimer) Close() error            { return nil }

func (preciseTimer) waitUntil(due time.Time) error {
	<-time.After(time.Until(due))
	return nil
}
