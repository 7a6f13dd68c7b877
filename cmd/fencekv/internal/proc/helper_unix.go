//go:build unix

package proc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// helpers has the process IDs of the helpers that run. Its mutex is held while one starts.
var helpers = struct {
	sync.Mutex
	running map[int]bool
}{running: map[int]bool{}}

// Supported returns an error if this system can't supervise commands.
func Supported() error { return nil }

// RunHelper does not return if this process was started as a keeper or a witness. Main calls it, and so
// must the TestMain of a package that runs commands.
func RunHelper() {
	if !isHelper() {
		return
	}
	fd, err := strconv.Atoi(os.Args[2])
	if err != nil {
		return
	}
	syscall.CloseOnExec(fd)
	l := newLine(os.NewFile(uintptr(fd), "fencekv"))
	if os.Args[1] == roleKeeper {
		setName("fence-keeper") // so that it survives killall fencekv
		runKeeper(l)
	} else {
		setName("fence-witness")
		runWitness(l)
	}
	syscall.Exit(0) // os.Exit would pause for a second under the race detector
}

func isHelper() bool {
	return len(os.Args) == 3 && (os.Args[1] == roleKeeper || os.Args[1] == roleWitness)
}

// startHelper starts this binary in a role.
func startHelper(role string, shareGroup bool, stdin io.Reader, stdout, stderr io.Writer) (*helper, error) {
	if isHelper() { // or a test binary would start itself without end
		return nil, errors.New("this binary does not call proc.RunHelper")
	}
	path, err := executable()
	if err != nil {
		return nil, fmt.Errorf("find the binary of fencekv: %w", err)
	}
	helpers.Lock()
	defer helpers.Unlock()
	// The helper inherits its end under a number that was free. ExtraFiles would use 3, which the
	// caller may have opened for the command.
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, os.NewSyscallError("socketpair", err)
	}
	defer syscall.Close(ends[1])
	syscall.CloseOnExec(ends[0])
	_ = syscall.SetNonblock(ends[0], true) // lets Close interrupt a Read; the descriptor is valid
	socket := os.NewFile(uintptr(ends[0]), role)
	cmd := &exec.Cmd{
		Path: path, Args: []string{"fencekv", role, strconv.Itoa(ends[1])},
		Stdin: stdin, Stdout: stdout, Stderr: stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: !shareGroup},
		WaitDelay:   time.Second, // a process that stays behind may keep a pipe open
	}
	if err := cmd.Start(); err != nil {
		socket.Close()
		return nil, err
	}
	pid := cmd.Process.Pid
	helpers.running[pid] = true
	h := &helper{line: newLine(socket), born: bornAt(pid), exited: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // results come over the line, so it does not matter if ReapOrphans is faster
		helpers.Lock()
		delete(helpers.running, pid)
		helpers.Unlock()
		close(h.exited)
	}()
	return h, nil
}

// killStrays kills the work of a keeper that has died, and reports whether all of it is gone. This
// process has adopted it. Each process that dies leaves its children for the next round.
func killStrays(keeper *helper, ownGroup int) bool {
	if ownGroup != 0 {
		_ = syscall.Kill(-ownGroup, syscall.SIGKILL) // it may be gone
	}
	<-keeper.exited
	for end := time.Now().Add(killPatience); time.Now().Before(end); time.Sleep(killInterval) {
		found := false
		helpers.Lock()
		for _, p := range relatives(true) {
			if p.parent == os.Getpid() && p.born >= keeper.born && !helpers.running[p.pid] {
				found = true
				_ = syscall.Kill(p.pid, syscall.SIGKILL)
				_, _ = syscall.Wait4(p.pid, nil, syscall.WNOHANG, nil)
			}
		}
		helpers.Unlock()
		if !found {
			return true
		}
	}
	return false
}

// readNow reads what a pipe has, without waiting for more.
func readNow(pipe *os.File, into []byte) (n int, err error) {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return 0, err
	}
	err = raw.Read(func(fd uintptr) bool {
		n, _ = syscall.Read(int(fd), into) // -1 if it is empty
		return true
	})
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return max(n, 0), err
}

// hasTerminal reports whether this process has a controlling terminal, wherever its streams lead.
func hasTerminal() bool {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err == nil {
		syscall.Close(fd)
	}
	return err == nil
}

func now() moment {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // every system has this clock
	return moment(t.Nano())
}
