package proc

import (
	"bytes"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// executable returns a path of this binary. The one in /proc still works after an upgrade has
// replaced the file.
func executable() (string, error) {
	const self = "/proc/self/exe"
	if _, err := os.Stat(self); err == nil {
		return self, nil
	}
	return exec.LookPath(os.Args[0])
}

// setName sets the name that ps shows, if it can.
func setName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }

// adoptOrphans says whether descendants that lose their parent become children of this process. It
// reports whether that has worked.
func adoptOrphans(adopt bool) bool {
	var flag uintptr
	if adopt {
		flag = 1
	}
	return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, flag, 0, 0, 0) == nil
}

// commandAttributes lets the command die with its keeper, even if fencekv is killed at the same time.
func commandAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}

// systemSignals returns the signals of this system that are passed on. Some containers are stopped
// with one of them. The C libraries keep the real-time signals below 35 for themselves.
func systemSignals() []os.Signal {
	all := []os.Signal{syscall.SIGPWR}
	for s := syscall.Signal(35); s <= 64; s++ {
		all = append(all, s)
	}
	return all
}

// awaitHandlers returns when the signal handlers that are running have finished. The runtime reaches each thread
// with a signal, which waits for them. With cgo, this does nothing.
func awaitHandlers() { _, _, _ = syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0) }

// processes returns the table of processes. It returns nil if /proc is missing, or belongs to another
// namespace.
func processes() (table []process) {
	if !hasOwnProc() {
		return nil
	}
	entries, _ := os.ReadDir("/proc") // use as many as there are
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			if p, ok := readProcess(pid); ok {
				table = append(table, p)
			}
		}
	}
	return table
}

func hasOwnProc() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
}

// readProcess fails if the process is gone. proc_pid_stat(5) numbers the fields.
func readProcess(pid int) (process, bool) {
	name := strconv.Itoa(pid)
	if pid == os.Getpid() {
		name = "self" // which is also right if /proc belongs to another namespace
	}
	text, err := os.ReadFile("/proc/" + name + "/stat")
	// The second field is the name. It is in parentheses and may contain anything.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if err != nil || len(fields) < 31 {
		return process{}, false
	}
	field := func(number int) uint64 {
		n, _ := strconv.ParseUint(fields[number-3], 10, 64) // -1 while it exits
		return n
	}
	return process{
		pid: pid, parent: int(field(4)), group: int(field(5)), session: int(field(6)),
		born: field(22), ignored: field(33),
	}, true
}
