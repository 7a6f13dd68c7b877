package harness

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Pause stops the process with SIGSTOP, like a long garbage collection or a paused VM. Its
// connections stay open.
func (n *Node) Pause() {
	n.t.Helper()
	n.signal(syscall.SIGSTOP)
	AwaitStopped(n.t, n.Pid())
}

// Resume continues a paused process.
func (n *Node) Resume() {
	n.t.Helper()
	n.signal(syscall.SIGCONT)
}

// AwaitStopped waits until every thread of a process has stopped after a SIGSTOP.
func AwaitStopped(t testing.TB, pid int) {
	t.Helper()
	Await(t, fmt.Sprintf("process %d to stop", pid), func() bool {
		states := threadStates(pid)
		return states != "" && strings.Trim(states, "T") == ""
	})
}

// WaitsForDisk reports whether a thread of the process can't continue before its disk answers.
func (n *Node) WaitsForDisk() bool { return strings.Contains(threadStates(n.Pid()), "D") }

// threadStates returns a letter for each thread of a process, such as T if it is stopped.
func threadStates(pid int) (states string) {
	threads, _ := filepath.Glob(filepath.Join("/proc", strconv.Itoa(pid), "task", "*", "stat"))
	for _, thread := range threads {
		line, _ := os.ReadFile(thread)
		if _, after, ok := strings.Cut(string(line), ") "); ok { // the name before is in parentheses
			states += after[:1]
		}
	}
	return states
}

// dialed reports whether the process opened a connection that was accepted on this machine. What
// nodes say is encrypted, so this looks for the other end among the sockets of the process.
func (n *Node) dialed(conn net.Conn) bool {
	process, err := unix.PidfdOpen(n.Pid(), 0)
	if err != nil {
		return false // it has ended
	}
	defer unix.Close(process)
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.Pid()))
	return slices.ContainsFunc(files, func(file os.DirEntry) bool {
		number, _ := strconv.Atoi(file.Name())
		fd, err := unix.PidfdGetfd(process, number, 0)
		if err != nil {
			return false // closed meanwhile
		}
		defer unix.Close(fd)
		from, _ := unix.Getsockname(fd)
		to, _ := unix.Getpeername(fd)
		return isAt(from, conn.RemoteAddr()) && isAt(to, conn.LocalAddr())
	})
}

func isAt(socket unix.Sockaddr, address net.Addr) bool {
	at, ok := socket.(*unix.SockaddrInet4)
	return ok && at.Port == address.(*net.TCPAddr).Port
}

// Silence makes the network drop everything to and from the host of n. No connection breaks, and
// new ones are accepted but never answered.
func (c *Cluster) Silence(n *Node) {
	for _, p := range []*Proxy{n.Proxy, n.Peers} {
		p.Hold(Requests)
		p.Hold(Answers)
	}
	for _, other := range c.Others(n) {
		other.Peers.Silence(n)
	}
}

// Silence holds back all data between another node and this port.
func (p *Proxy) Silence(from *Node) { p.TCP.Silence(from.dialed) }
