package proc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"
)

// Command says what to run, and how.
type Command struct {
	Path string
	Argv []string
	Env  []string // all variables; of several with one name the last counts

	Stdin          io.Reader // nil stands for the null device
	Stdout, Stderr io.Writer

	// MayBeScript gives a text file without a #! line to sh, as a shell would.
	MayBeScript bool
	// Background keeps the command away from the terminal and its signals.
	Background bool
	// Lease is the lock that the work needs, or nil. The work gets SIGTERM when the lease is lost, or
	// Grace before its deadline. It gets SIGKILL after Grace, and at the deadline at the latest.
	Lease Lease
	Grace time.Duration
	// Scratch is a directory that the caller removes at its end, or empty. If fencekv is killed, the keeper
	// removes it after the work.
	Scratch string
}

// Lease is the part of a client.Lease that the supervisor needs.
type Lease interface {
	Context() context.Context
	Deadline() time.Time
}

// Work is a command and the processes that descend from it. Call Close at the end.
type Work struct {
	// These are closed in this order.
	Ended    chan struct{} // the command has exited
	Finished chan struct{} // at most daemons are left, which are processes in another session
	Gone     chan struct{} // no process is left, or only some that survive SIGKILL

	keeper *helper
	lease  Lease
	state  atomic.Pointer[report] // the latest one
}

// hasAdopted says that Start has made this process adopt orphans.
var hasAdopted atomic.Bool

// Start starts a command, unless its lease is lost.
func Start(c Command) (*Work, error) {
	if err := Supported(); err != nil {
		return nil, err
	}
	p := plan{
		Path: c.Path, Argv: c.Argv, Env: (&exec.Cmd{Env: append([]string{}, c.Env...)}).Environ(),
		Ignored: ignoredAtStart(), ShareGroup: !c.Background && hasTerminal(), Grace: c.Grace, MayBeScript: c.MayBeScript,
		Scratch: c.Scratch,
	}
	if c.Lease != nil {
		if c.Lease.Context().Err() != nil {
			return nil, fmt.Errorf("start command: %w", ErrLeaseLost)
		}
		p.Deadline, p.AskDeadline = momentOf(c.Lease.Deadline()), true
	}
	hasAdopted.Store(true)
	adoptOrphans(true) // in case the keeper is killed
	keeper, err := startHelper(roleKeeper, p.ShareGroup, c.Stdin, c.Stdout, c.Stderr)
	if err != nil {
		return nil, fmt.Errorf("start command: %w", err)
	}
	keeper.send(p)
	first, err := awaitStart(keeper, c.Lease)
	if err != nil {
		killStrays(keeper, 0)
		keeper.close()
		return nil, fmt.Errorf("start command: %w", ErrKeeperKilled)
	}
	if first.Expired {
		keeper.close()
		return nil, fmt.Errorf("start command: %w", ErrLeaseLost)
	}
	if first.Errno != 0 {
		keeper.close()
		return nil, fmt.Errorf("start command: %w", &fs.PathError{Op: "fork/exec", Path: c.Path, Err: first.Errno})
	}
	w := &Work{Ended: make(chan struct{}), Finished: make(chan struct{}), Gone: make(chan struct{}), keeper: keeper, lease: c.Lease}
	w.state.Store(&first)
	go w.followReports()
	if c.Lease != nil {
		go w.followLease(c.Grace)
	}
	return w, nil
}

// awaitStart returns the keeper's report of the start. Before that, it tells the keeper the lease's newest deadline.
func awaitStart(keeper *helper, lease Lease) (report, error) {
	for {
		var r report
		if err := keeper.receive(&r); err != nil || !r.Asking {
			return r, err
		}
		if lease.Context().Err() != nil {
			return report{Expired: true}, nil
		}
		keeper.send(order{Kind: orderRenew, At: momentOf(lease.Deadline())})
	}
}

// ErrKeeperKilled means that somebody killed the process between fencekv and the command.
var ErrKeeperKilled = errors.New("the process of fencekv that supervises it was killed")

// followReports closes the channels of w as the work goes through its stages.
func (w *Work) followReports() {
	reached := []chan struct{}{stageEnded: w.Ended, stageFinished: w.Finished, stageGone: w.Gone}
	for last := *w.state.Load(); last.Stage < stageGone; {
		var next report
		if err := w.keeper.receive(&next); err != nil {
			next = last
			next.Stage = stageGone
			if !w.keeper.closed.Load() {
				next.Signal, next.KeeperKilled = syscall.SIGKILL, true
				next.Survivors = !killStrays(w.keeper, last.OwnGroup)
			}
		}
		w.state.Store(&next)
		for _, c := range reached[last.Stage+1 : next.Stage+1] {
			close(c)
		}
		last = next
	}
}

// followLease tells the keeper about renewals, and ends the work when the lease is lost.
func (w *Work) followLease(grace time.Duration) {
	for {
		// A lease does not announce its renewals. Look more often as the end comes closer.
		pause := min(max((time.Until(w.lease.Deadline())-grace)/8, 5*time.Millisecond), time.Second)
		select {
		case <-w.Gone:
			return
		case <-w.lease.Context().Done():
			w.keeper.send(order{Kind: orderRenew, At: momentOf(w.lease.Deadline())})
			w.End(grace)
			return
		case <-time.After(pause):
			w.keeper.send(order{Kind: orderRenew, At: momentOf(w.lease.Deadline())})
		}
	}
}

// Signal sends a signal to the command and its children in the same process group. After the command
// has exited, it goes to all processes of the work.
func (w *Work) Signal(s Signal) { w.keeper.send(order{Kind: orderSignal, Signal: s}) }

// Dismiss sends SIGTERM to the processes that no earlier signal has asked to exit. They may take as
// long as they need.
func (w *Work) Dismiss() { w.keeper.send(order{Kind: orderDismiss}) }

// End sends SIGTERM to the processes that have not had it, and SIGKILL to all after grace.
func (w *Work) End(grace time.Duration) {
	w.keeper.send(order{Kind: orderEnd, At: now().add(grace)})
}

// Over reports whether the command has exited.
func (w *Work) Over() bool { return w.state.Load().Stage >= stageEnded }

// Busy reports whether any process is left that is no daemon.
func (w *Work) Busy() bool { return w.state.Load().Stage < stageFinished }

// ExitCode returns the exit code of the command after it has exited. If a signal ended it, the code
// is the one that a shell would return.
func (w *Work) ExitCode() int {
	state := w.state.Load()
	if state.Signal != 0 {
		return exitSignalBase + int(state.Signal)
	}
	return state.Code
}

// Err returns nil if the command has exited with 0, and otherwise how it ended.
func (w *Work) Err() error {
	switch state := w.state.Load(); {
	case state.KeeperKilled:
		return ErrKeeperKilled
	case state.Signal != 0:
		return fmt.Errorf("signal: %s", state.Signal)
	case state.Code != 0:
		return exitError(state.Code)
	}
	return nil
}

// exitError is an exit code other than 0. It has the method ExitCode, like an exec.ExitError.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit status %d", int(e)) }
func (e exitError) ExitCode() int { return int(e) }

// Lost reports whether the work is or was being ended because of its lease.
func (w *Work) Lost() bool {
	return w.lease != nil && (w.state.Load().Expired || w.lease.Context().Err() != nil)
}

// Survivors reports whether processes were left when Gone was closed. They belong to another user,
// or hang in the kernel.
func (w *Work) Survivors() bool { return w.state.Load().Survivors }

// Close ends the supervision. Processes that are left keep running.
func (w *Work) Close() {
	if w.state.Load().Stage < stageGone {
		adoptOrphans(false)
	}
	w.keeper.send(order{Kind: orderLeave})
	w.keeper.close()
}
