package server

import (
	"cmp"
	"net"
	"syscall"
)

// peerUser returns the user of the process that opened conn.
func peerUser(conn *net.UnixConn) (uid int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return -1, err
	}
	var peer *syscall.Ucred
	controlErr := raw.Control(func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	if controlErr != nil || err != nil {
		return -1, cmp.Or(controlErr, err)
	}
	return int(peer.Uid), nil
}
