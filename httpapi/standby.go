package httpapi

import "net"

// markStandby tells the listener of conn whether that may be closed for another client, see wire.PreferStandby.
func markStandby(conn net.Conn, is bool) {
	if counted, ok := asAccepted(conn).(interface{ SetStandby(bool) }); ok {
		counted.SetStandby(is)
	}
}
