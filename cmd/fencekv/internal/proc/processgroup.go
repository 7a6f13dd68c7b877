package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/local"
)

// Group is a command with its own process group.
type Group struct {
	cmd   *exec.Cmd
	Ended chan struct{} // closed when the command, not the whole group, has ended
}

// StartGroup starts a command with the given environment. If stdin is a terminal and this process
// is in its foreground, the command moves there. In the background it could not read from the
// terminal.
func StartGroup(a *cli.App, path string, argv, env []string) (*Group, error) {
	cmd := exec.Command(path, argv[1:]...)
	cmd.Args[0] = argv[0]
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.Stdin, term.HandOver(a.Stdout), term.HandOver(a.Stderr)
	cmd.Env = env
	cmd.SysProcAttr = local.ChildAttributes()
	terminal, foreground := term.OwnTerminal(a.Stdin)
	if foreground {
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, terminal
	}
	g := &Group{cmd: cmd, Ended: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel ties the death signal of ChildAttributes to this thread.
		runtime.LockOSThread()
		err := cmd.Start()
		started <- err
		if err != nil {
			return
		}
		_ = cmd.Wait() // its result is in cmd.ProcessState
		if foreground {
			takeTerminal(terminal)
		}
		close(g.Ended)
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start command: %w", err)
	}
	return g, nil
}

// ExitCode returns the exit code of the command after it has ended. If a signal ended it, the code
// is the one that a shell would return.
func (g *Group) ExitCode() int {
	if status, ok := g.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return exitSignalBase + int(status.Signal())
	}
	return g.cmd.ProcessState.ExitCode()
}

// Signal sends s to every process of the group. It does nothing if the group is gone.
func (g *Group) Signal(s os.Signal) {
	if number, ok := s.(syscall.Signal); ok {
		_ = syscall.Kill(-g.cmd.Process.Pid, number)
	}
}

// Over reports whether the command has ended.
func (g *Group) Over() bool {
	select {
	case <-g.Ended:
		return true
	default:
		return false
	}
}

// Alive reports whether any process of the group is still running. A process that has ended does
// not count, even if nobody has waited for it yet. That happens in a container where this process
// is the first one.
func (g *Group) Alive() bool {
	id := g.cmd.Process.Pid
	return !errors.Is(syscall.Kill(-id, 0), syscall.ESRCH) && groupRuns(id)
}

// takeTerminal moves this process to the foreground again. It ignores SIGTTOU meanwhile, because
// the kernel would stop it with that signal.
func takeTerminal(fd int) {
	signal.Ignore(syscall.SIGTTOU)
	_ = unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, unix.Getpgrp())
	signal.Reset(syscall.SIGTTOU)
}

// Forwarded returns the signals that are passed on to the command. SIGTSTP is one of them:
// otherwise Ctrl-Z would stop fencekv, and it would no longer renew the lock while the command
// keeps running.
func Forwarded() []os.Signal {
	return []os.Signal{
		syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGALRM, syscall.SIGCONT, syscall.SIGTSTP, syscall.SIGWINCH,
	}
}
