package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"

	"github.com/hashicorp/go-hclog"
)

const (
	// AdminSocketFile is the socket in the data directory over which DialAdmin connects.
	AdminSocketFile = "admin.sock"
	maxSocketPath   = 103 // bytes in the address of a socket; 107 on Linux
)

// adminListener listens on the admin socket in a data directory. It accepts only root and the user who
// runs the node, whatever mode the file has.
type adminListener struct {
	*net.UnixListener
	path string
	log  hclog.Logger
}

// listenAdmin opens the admin socket. Only the node that has locked the directory may call it, because
// it replaces the socket of a node that was killed.
func listenAdmin(dir string, log hclog.Logger) (net.Listener, error) {
	l := &adminListener{path: filepath.Join(dir, AdminSocketFile), log: log}
	if err := os.Remove(l.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	err := withSocketAddress(dir, func(address *net.UnixAddr) (err error) {
		l.UnixListener, err = net.ListenUnix("unix", address)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", l.path, err)
	}
	l.SetUnlinkOnClose(false) // Close removes the file by its real path
	// Some file systems refuse this. Accept keeps other users out all the same.
	_ = os.Chmod(l.path, 0o600)
	return l, nil
}

// DialAdmin connects to the admin socket of the node that runs on the data directory dir. The node
// speaks HTTP there, as the host localhost.
func DialAdmin(ctx context.Context, dir string) (conn net.Conn, err error) {
	err = withSocketAddress(dir, func(address *net.UnixAddr) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", address.Name)
		return err
	})
	return conn, err
}

// withSocketAddress calls use with the address of the admin socket in dir. Addresses of sockets are
// short. Linux can replace a longer path by one through an open directory, and other systems need a link.
func withSocketAddress(dir string, use func(*net.UnixAddr) error) error {
	address := &net.UnixAddr{Net: "unix", Name: filepath.Join(dir, AdminSocketFile)}
	if len(address.Name) <= maxSocketPath {
		return use(address)
	}
	if runtime.GOOS != "linux" {
		return withLinkedAddress(dir, use)
	}
	open, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer open.Close()
	address.Name = fmt.Sprintf("/proc/self/fd/%d/%s", open.Fd(), AdminSocketFile)
	return use(address)
}

// withLinkedAddress calls use with an address that goes through a temporary link to dir.
func withLinkedAddress(dir string, use func(*net.UnixAddr) error) error {
	target, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	private, err := os.MkdirTemp("/tmp", "fencekv") // TMPDIR may be too long itself
	if err != nil {
		return err
	}
	defer os.Remove(private)
	link := filepath.Join(private, "data")
	if err := os.Symlink(target, link); err != nil {
		return err
	}
	defer os.Remove(link)
	return use(&net.UnixAddr{Net: "unix", Name: filepath.Join(link, AdminSocketFile)})
}

// adminConn is a connection to the admin socket.
type adminConn struct {
	*net.UnixConn
	user int // who opened it
}

// Accept returns the next connection of a user who may use the socket.
func (l *adminListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		uid, err := peerUser(conn)
		if err == nil && (uid == 0 || uid == os.Geteuid()) {
			return &adminConn{conn, uid}, nil
		}
		l.log.Warn("refused a connection to the admin socket", "uid", uid, "error", err)
		conn.Close()
	}
}

// Close closes the socket and removes its file.
func (l *adminListener) Close() error {
	err := os.Remove(l.path)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return errors.Join(l.UnixListener.Close(), err)
}
