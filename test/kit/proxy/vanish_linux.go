package proxy

import (
	"errors"
	"net"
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
		raw, err := l.client.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var failed error
		err = raw.Control(func(fd uintptr) {
			// This filter drops every packet.
			drop := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
			failed = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &drop)
		})
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
	}
}
