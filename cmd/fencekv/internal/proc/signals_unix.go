//go:build unix

package proc

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// forwarded returns the signals that are always passed on to the command.
func forwarded() []os.Signal {
	return append(systemSignals(), syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM,
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGCONT, syscall.SIGWINCH)
}

// catch sends the signals for the command to c. On a terminal the signals of job control must stop fencekv, or
// the shell would not come back after Ctrl-Z.
func catch(c chan<- os.Signal, terminal bool) {
	ignoredAtStart() // before that changes
	signal.Notify(c, forwarded()...)
	if !terminal {
		signal.Notify(c, syscall.SIGTSTP)
	}
	if !terminal || os.Getpid() == 1 { // process 1 of a container is no shell's job, even with a terminal
		signal.Notify(c, syscall.SIGTTIN, syscall.SIGTTOU)
	}
	// A message to a pager that has exited must not end fencekv.
	Local.OutliveReaders()
}

// HasLostReader reports whether output is a pipe or socket whose other end is closed.
func HasLostReader(output io.Writer) bool {
	events, _ := pollOutput(output, 0)
	return events&(unix.POLLERR|unix.POLLHUP) != 0
}

// awaitRoom waits until another write to output is worth a try. It returns false if it can't wait for that.
func awaitRoom(output io.Writer) bool {
	_, err := pollOutput(output, -1)
	return err == nil || errors.Is(err, syscall.EINTR)
}

// pollOutput waits until output has room or has failed. A negative timeout never ends.
func pollOutput(output io.Writer, timeoutMs int) (events int16, err error) {
	file, isFile := output.(*os.File)
	if !isFile {
		return 0, errors.ErrUnsupported
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return 0, err
	}
	polled := []unix.PollFd{{Events: unix.POLLOUT}}
	closed := raw.Control(func(fd uintptr) {
		polled[0].Fd = int32(fd)
		_, err = unix.Poll(polled, timeoutMs)
	})
	return polled[0].Revents, errors.Join(closed, err)
}

// SignalNamed returns the signal with a name such as HUP or sigusr1, or 0 if there is none.
func SignalNamed(name string) syscall.Signal {
	return unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG"))
}

func signalName(s syscall.Signal) string { return unix.SignalName(s) }

// flushSignals returns when the stopOrders that were sent to this process have reached their channels. A signal
// can be in three places before that.
func flushSignals() {
	markers := make(chan os.Signal, 1)
	signal.Notify(markers, marker)
	if syscall.Kill(os.Getpid(), marker) == nil {
		<-markers // in the kernel, which delivers lower numbers first
	}
	awaitHandlers()      // in a thread that has not run since
	signal.Stop(markers) // in the runtime's queue, for which Stop waits
}

// witnessPatience is how long the witness waits for a signal that fencekv already has. The kernel
// has sent both at once, so this only covers the way through the Go runtime.
const witnessPatience = 100 * time.Millisecond

// marker is a signal that the witness sends to itself. It takes the same way as the others, so the
// witness begins to count its patience only when a busy machine has let it handle signals.
const marker = syscall.SIGVTALRM

// runWitness answers whether it got a signal since it was last asked about it, until fencekv exits.
func runWitness(l *line) {
	signal.Ignore(syscall.SIGTTOU)
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTSTP, syscall.SIGTTIN)
	markers := make(chan os.Signal, 1)
	signal.Notify(markers, marker)
	seen := map[os.Signal]chan os.Signal{}
	for _, s := range forwarded() {
		seen[s] = make(chan os.Signal, 2)
		signal.Notify(seen[s], s)
	}
	var warning string
	if l.receive(&warning) != nil {
		return
	}
	go func() {
		for range stops { // fencekv can't say anything now
			_ = os.WriteFile("/dev/tty", []byte(warning), 0)
		}
	}()
	for {
		var asked syscall.Signal
		if l.receive(&asked) != nil {
			return
		}
		if seen[asked] == nil {
			l.send(false)
			continue
		}
		if syscall.Kill(os.Getpid(), marker) == nil {
			<-markers
		}
		select {
		case <-seen[asked]:
			l.send(true)
		case <-time.After(witnessPatience):
			l.send(len(seen[asked]) > 0 && <-seen[asked] != nil) // both may be ready after a pause
		}
	}
}

// dieOfInterrupt ends this process with SIGINT. It returns if that is not possible.
func dieOfInterrupt() {
	if os.Getpid() == 1 || (Signal{Number: syscall.SIGINT}).Ignored() {
		return
	}
	signal.Reset(syscall.SIGINT)
	if syscall.Kill(os.Getpid(), syscall.SIGINT) == nil {
		time.Sleep(time.Second) // another thread may get the signal
	}
}

// ReapOrphans collects the orphans of a container if this is its process 1, so that they don't stay
// zombies. It takes the exit status of every child. So from now on, start children only with this
// package.
func ReapOrphans() {
	if os.Getpid() != 1 {
		return
	}
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, syscall.SIGCHLD)
	go func() {
		for {
			if pid, _ := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); pid <= 0 {
				<-exits
			}
		}
	}()
}
