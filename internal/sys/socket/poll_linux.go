package socket

import (
	"encoding/binary"
	"net"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// HasHungUp reports whether the other end has closed conn, even if some of its bytes are unread. It never
// waits. It reports false if conn is no socket.
func HasHungUp(conn net.Conn) bool {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return true
	}
	var events int
	err = raw.Control(func(fd uintptr) {
		events, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // -1 after a failure
	})
	return err != nil || events > 0
}

// Yield lets other goroutines run first, for at most limit. It returns at once if a processor is idle.
//
// Unlike runtime.Gosched, it also yields to goroutines whose input has arrived. Go looks for those only
// when nothing else can run, or after 10 ms. So Yield sends itself some input, and waits like they do.
func Yield(limit time.Duration) {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		runtime.Gosched()
		return
	}
	event := os.NewFile(uintptr(fd), "yield")
	defer event.Close()
	raw, err := event.SyscallConn()
	if err != nil || event.SetReadDeadline(time.Now().Add(limit)) != nil {
		runtime.Gosched()
		return
	}
	sent := false
	_ = raw.Read(func(uintptr) (done bool) { // fails at the limit
		if sent {
			return true
		}
		sent = true
		_, err := unix.Write(fd, binary.NativeEndian.AppendUint64(nil, 1))
		return err != nil
	})
}
