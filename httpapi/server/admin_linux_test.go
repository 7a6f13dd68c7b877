package server

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

// If this fails, every user of the machine can give themselves all rights once the mode of the socket
// is wrong.
func TestAdminSocketRefusesOthers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to become another user")
	}
	dir := t.TempDir()
	startNode(t, dir, func(*Options) {})
	path := filepath.Join(dir, AdminSocketFile)
	for at, mode := range map[string]os.FileMode{path: 0o666, dir: 0o755, filepath.Dir(dir): 0o755} {
		if err := os.Chmod(at, mode); err != nil {
			t.Fatal(err)
		}
	}
	answers := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with this goroutine
		const nobody = 65534
		if _, _, errno := syscall.RawSyscall(syscall.SYS_SETRESUID, ^uintptr(0), nobody, ^uintptr(0)); errno != 0 {
			answers <- errno
			return
		}
		conn, err := net.Dial("unix", path)
		if err == nil {
			io.WriteString(conn, "GET /healthz HTTP/1.0\r\nHost: localhost\r\n\r\n")
			_, err = conn.Read(make([]byte, 1))
			conn.Close()
		}
		answers <- err
	}()
	if err := <-answers; err == nil || os.IsPermission(err) {
		t.Errorf("another user gets %v, want a closed connection", err)
	}
}
