//go:build unix

package proc

import (
	"errors"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"
)

const (
	orphanGrace  = time.Second           // longest time between SIGTERM and SIGKILL after fencekv has died
	killInterval = 20 * time.Millisecond // SIGKILL is repeated, because a process may have forked meanwhile
	killPatience = 5 * time.Second       // what is left this long after SIGKILL can't be killed
)

// keeper is the parent of a command, in a process of its own. One goroutine owns it.
type keeper struct {
	line   *line
	family *family
	state  report

	grace    time.Duration
	deadline moment // of the lease; 0 if there is none
	killAt   moment // 0 until the work is being ended
	killedAt moment // of the first SIGKILL
	endedAt  moment // when the command exited
}

// runKeeper starts the command that fencekv names. It returns when the work is gone, or when fencekv
// says so.
func runKeeper(l *line) {
	runtime.LockOSThread() // the kernel ties the command's death signal to this thread
	parent := os.Getppid()
	exits, signals := make(chan os.Signal, 1), make(chan os.Signal, 16)
	signal.Notify(exits, syscall.SIGCHLD)
	signal.Notify(signals, forwarded()...)
	var p plan
	if l.receive(&p) != nil {
		return
	}
	// The keeper can leave the terminal's process group only after the command has started. A Ctrl-Z
	// in between must not stop it. The command would inherit signal.Ignore.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	if p.AskDeadline {
		var renewal order
		l.send(report{Asking: true})
		if l.receive(&renewal) != nil {
			return
		}
		p.Deadline = renewal.At
	}
	if p.Deadline != 0 && now() >= p.Deadline.add(-p.Grace) { // fencekv was paused after it got the lock
		l.send(report{Expired: true})
		return
	}
	k := &keeper{line: l, grace: p.Grace, deadline: p.Deadline}
	var err error
	if k.family, err = startFamily(p); err != nil {
		errno := syscall.EINVAL
		errors.As(err, &errno)
		l.send(report{Errno: errno})
		return
	}
	if !p.ShareGroup {
		k.state.OwnGroup = k.family.command
	}
	l.send(k.state)

	defer forwardStopOrders(signals, parent)
	orders := make(chan order)
	go receiveOrders(l, orders)
	for k.update(); k.state.Stage < stageGone; k.update() {
		select {
		case <-exits:
		case <-k.nextLook():
		case s := <-signals:
			signalParent(parent, s.(syscall.Signal))
		case o, alive := <-orders:
			switch {
			case !alive: // nobody renews the lease any more
				orders = nil
				k.end(now().add(min(k.grace, orphanGrace)))
			case o.Kind == orderLeave:
				return
			default:
				k.obey(o)
			}
		}
	}
	if orders == nil { // fencekv has died, so nobody would hear of an error
		_ = os.RemoveAll(p.Scratch)
	}
}

// signalParent passes a signal on, because a command that signals its parent means fencekv.
func signalParent(parent int, s syscall.Signal) {
	if os.Getppid() == parent {
		_ = syscall.Kill(parent, s)
	}
}

// forwardStopOrders passes on those that the exit of the work has overtaken.
func forwardStopOrders(signals <-chan os.Signal, parent int) {
	flushSignals()
	for range len(signals) {
		if s := (<-signals).(syscall.Signal); slices.Contains(stopOrders, s) {
			signalParent(parent, s)
		}
	}
}

// receiveOrders closes orders when fencekv has exited.
func receiveOrders(l *line, orders chan<- order) {
	defer close(orders)
	for {
		var o order
		if l.receive(&o) != nil {
			return
		}
		orders <- o
	}
}

func (k *keeper) obey(o order) {
	switch o.Kind {
	case orderSignal:
		k.family.signal(o.Signal, k.state.Stage >= stageEnded)
	case orderDismiss:
		k.family.terminate(true)
	case orderEnd:
		k.end(o.At)
	case orderRenew:
		k.deadline = o.At
	}
}

// end asks the work to exit, and sets the time for SIGKILL. An earlier time stays.
func (k *keeper) end(killAt moment) {
	if k.killAt == 0 {
		k.family.terminate(false)
		k.killAt = killAt
	}
	k.killAt = min(k.killAt, killAt)
	if k.deadline != 0 {
		k.killAt = min(k.killAt, k.deadline)
	}
}

// update does what is due, and reports what has changed.
func (k *keeper) update() {
	before := k.state
	status, childless := k.family.reap()
	if status != nil {
		k.state.Stage, k.endedAt = stageEnded, now()
		if status.Signaled() {
			k.state.Signal = status.Signal()
		} else {
			k.state.Code = status.ExitStatus()
		}
	}
	if k.state.Stage >= stageEnded {
		k.state.Stage = max(k.state.Stage, k.family.stage(childless))
	}
	if k.state.Stage < stageGone {
		k.enforce()
	}
	if k.state != before {
		k.line.send(k.state)
	}
}

// enforce ends the work if its time is up.
func (k *keeper) enforce() {
	if k.killAt == 0 && k.deadline != 0 && now() >= k.deadline.add(-k.grace) {
		k.state.Expired = true
		k.end(k.deadline)
	}
	if k.killAt == 0 || now() < k.killAt {
		return
	}
	k.family.signal(Signal{Number: syscall.SIGKILL}, true)
	if k.killedAt == 0 {
		k.killedAt = now()
	}
	if k.state.Stage >= stageEnded && now() > k.killedAt.add(killPatience) {
		k.state.Stage, k.state.Survivors = stageGone, true
	}
}

// nextLook returns a channel that fires when update may have something to do without an event.
func (k *keeper) nextLook() <-chan time.Time {
	pause := time.Hour
	if k.state.Stage >= stageEnded { // nothing announces that a process has become a daemon
		pause = min(killInterval+time.Duration(now()-k.endedAt)/4, time.Second)
	}
	switch {
	case k.killedAt != 0:
		pause = min(killInterval+time.Duration(now()-k.killedAt)/4, time.Second)
	case k.killAt != 0:
		pause = min(pause, time.Duration(k.killAt-now()))
	case k.deadline != 0:
		pause = min(pause, time.Duration(k.deadline-now())-k.grace)
	}
	return time.After(pause)
}
