//go:build !linux

package server

import (
	"net"
	"os"
)

// peerUser relies on the mode of the socket's file, because the system has no common way to ask.
func peerUser(*net.UnixConn) (uid int, err error) { return os.Geteuid(), nil }
