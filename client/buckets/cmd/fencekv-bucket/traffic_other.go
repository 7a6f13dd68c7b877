//go:build !linux

package main

import (
	"context"
	"time"
)

// watchTraffic sets no limit on this system. That of fencekv itself still holds.
func watchTraffic(ctx context.Context, _ time.Duration) (context.Context, func()) {
	return ctx, func() {}
}
