//go:build !linux

package socket

import (
	"net"
	"runtime"
	"time"
)

// HasHungUp reports false, because only Linux tells that without a read.
func HasHungUp(net.Conn) bool { return false }

// Yield lets the goroutines that are ready run first.
func Yield(time.Duration) { runtime.Gosched() }
