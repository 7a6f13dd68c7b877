package socket

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func connect(t *testing.T) (ours, theirs net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if ours, err = net.Dial("tcp", l.Addr().String()); err == nil {
		theirs, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = ours.Close(), theirs.Close() })
	return direct(ours), theirs
}

// If this fails, bytes are lost or repeated when the buffers of a connection are full.
func TestLargeWrite(t *testing.T) {
	ours, theirs := connect(t)
	sent := make([]byte, 16<<20)
	rand.Read(sent)
	go func() {
		defer ours.Close()
		if n, err := ours.Write(sent); n != len(sent) || err != nil {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
	}()
	if got, err := io.ReadAll(direct(theirs)); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("read %d other bytes: %v", len(got), err)
	}
}

// If this fails, callers cannot tell why a connection has failed.
func TestErrors(t *testing.T) {
	for want, cause := range map[error]func(ours, theirs net.Conn) error{
		os.ErrDeadlineExceeded: func(ours, _ net.Conn) error { return ours.SetDeadline(time.Now().Add(time.Millisecond)) },
		net.ErrClosed:          func(ours, _ net.Conn) error { return ours.Close() },
		syscall.ECONNRESET:     func(_, theirs net.Conn) error { return errors.Join(theirs.(*net.TCPConn).SetLinger(0), theirs.Close()) },
	} {
		ours, theirs := connect(t)
		if err := cause(ours, theirs); err != nil {
			t.Fatal(err)
		}
		n, err := ours.Read(make([]byte, 1))
		if failed, ok := errors.AsType[*net.OpError](err); n != 0 || !ok || failed.Op != "read" || !errors.Is(err, want) {
			t.Errorf("read %d bytes: %v, want %v", n, err, want)
		}
		if _, err := ours.Write([]byte{1}); err == nil {
			t.Errorf("a write succeeds after %v", want)
		}
	}
}
