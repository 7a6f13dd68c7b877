package term

import (
	"io"
	"syscall"

	"golang.org/x/sys/unix"
)

// unreadBytes returns how much a pipe or socket holds for its reader, or 0 if that is unknown.
func unreadBytes(stream io.Writer) (n int) {
	file, ok := stream.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // fails only for a closed file
		if n, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ); err != nil { // it is no socket
			n, _ = unix.IoctlGetInt(int(fd), unix.TIOCINQ)
		}
	})
	return n
}
