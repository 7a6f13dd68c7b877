package httpapi

import (
	"crypto/tls"
	"net"
)

// markStandby tells the listener of conn whether that may be closed for another client, see wire.PreferStandby.
func markStandby(conn net.Conn, is bool) {
	if encrypted, ok := conn.(*tls.Conn); ok {
		conn = encrypted.NetConn()
	}
	if counted, ok := conn.(interface{ SetStandby(bool) }); ok {
		counted.SetStandby(is)
	}
}
