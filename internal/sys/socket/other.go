//go:build !linux || race

package socket

import "net"

// Direct returns conn as it is. The race detector needs package net to see that a write to a
// connection comes before the read at its other end.
func Direct(conn net.Conn) net.Conn { return conn }
