//go:build linux && !race

package socket

import "net"

// Direct returns a connection that behaves like conn. Anything but TCP is returned as it is.
func Direct(conn net.Conn) net.Conn { return direct(conn) }
