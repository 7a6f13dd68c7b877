package proxy

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Vanish makes the host of the node disappear for all current clients. It no longer acknowledges
// their packets, as the kernel would still do for a stopped process. These connections never
// recover.
func (p *TCP) Vanish(t *testing.T) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		if err := dropPackets(l.client.(*net.TCPConn)); err != nil {
			t.Fatal(err)
		}
	}
}

// dropPackets makes the kernel drop every packet that arrives for a socket.
func dropPackets(socket syscall.Conn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		failed = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop)
	})
	return errors.Join(err, failed)
}
