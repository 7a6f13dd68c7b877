package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxCall limits the bytes of one system call, because the garbage collector has to wait for it.
const maxCall = 256 << 10

func direct(conn net.Conn) net.Conn {
	if tcp, ok := conn.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &directConn{conn, raw}
		}
	}
	return conn
}

// directConn leaves waiting, deadlines and closing to package net.
type directConn struct {
	net.Conn
	raw syscall.RawConn
}

// Read implements net.Conn.
func (c *directConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return c.Conn.Read(b)
	}
	t := newTransfer(b)
	defer t.recycle()
	err := c.raw.Read(t.read)
	if err = c.failure("read", err, t.errno); err == nil && t.bytes == 0 {
		err = io.EOF
	}
	return t.bytes, err
}

// Write implements net.Conn.
func (c *directConn) Write(b []byte) (int, error) {
	t := newTransfer(b)
	defer t.recycle()
	err := c.raw.Write(t.write)
	return t.bytes, c.failure("write", err, t.errno)
}

// failure returns the error that package net would return.
func (c *directConn) failure(op string, err error, errno syscall.Errno) error {
	if waiting, ok := errors.AsType[*net.OpError](err); ok {
		waiting.Op = op
	}
	if err != nil || errno == 0 {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}

// transfer is the progress of one Read or Write.
type transfer struct {
	buffer []byte
	bytes  int
	errno  syscall.Errno // of the last step

	read, write func(fd uintptr) bool // tryRead and tryWrite
}

// transfers saves each Read and Write two allocations, and a request over HTTP/1.1 makes three of those calls.
var transfers = sync.Pool{New: func() any {
	t := new(transfer)
	t.read, t.write = t.tryRead, t.tryWrite
	return t
}}

func newTransfer(buffer []byte) *transfer {
	t := transfers.Get().(*transfer)
	t.buffer = buffer
	return t
}

func (t *transfer) recycle() {
	t.buffer, t.bytes, t.errno = nil, 0, 0
	transfers.Put(t)
}

// tryRead returns false if it has to wait for input.
func (t *transfer) tryRead(fd uintptr) bool {
	t.step(syscall.SYS_READ, fd, t.buffer)
	return t.errno != syscall.EAGAIN
}

// tryWrite returns false if it has to wait for space.
func (t *transfer) tryWrite(fd uintptr) bool {
	for t.errno = 0; t.errno == 0 && t.bytes < len(t.buffer); {
		t.step(syscall.SYS_WRITE, fd, t.buffer[t.bytes:])
	}
	return t.errno != syscall.EAGAIN
}

func (t *transfer) step(call, fd uintptr, b []byte) {
	var n uintptr
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		n, _, t.errno = syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(min(len(b), maxCall)))
	}
	if t.errno == 0 {
		t.bytes += int(n)
	}
}
