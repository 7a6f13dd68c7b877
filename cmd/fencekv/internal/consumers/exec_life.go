package consumers

import (
	"syscall"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// lifeState says whether somebody has asked the command of exec to end.
type lifeState int

const (
	// serving: the command takes changes.
	serving lifeState = iota
	// mayEnd: it got a signal such as SIGQUIT, on which some programs end and others print their stacks. If it
	// still runs after --kill-after, it is serving again.
	mayEnd
	// ending: it got SIGTERM or SIGINT, and is never started again.
	ending
)

// life owns the lifeState. The zero value is serving.
type life struct {
	state    lifeState
	outlived <-chan time.Time // fires when the command has outlived the signal of mayEnd; nil in other states
}

// noteSignal changes the state for a signal that is passed on to the command.
func (l *life) noteSignal(s proc.Signal, killAfter time.Duration) {
	switch {
	case l.state == ending:
	case s.Number == syscall.SIGTERM, s.Number == syscall.SIGINT && !s.Ignored():
		*l = life{state: ending}
	case s.Number == syscall.SIGQUIT, s.Number == syscall.SIGINT, s.Number == syscall.SIGHUP && s.ToGroup:
		*l = life{state: mayEnd, outlived: time.After(killAfter)}
	}
}

// resume leaves mayEnd, because the command has outlived the signal, or a new command has not seen it.
func (l *life) resume() {
	if l.state == mayEnd {
		*l = life{state: serving}
	}
}

// execFacts is what decides the next step of exec.
type execFacts struct {
	life      lifeState
	exited    bool
	exitCode  int  // if it has exited
	restarted bool // the command was restarted for a change

	onTrial     bool // it is not known yet whether the command works with its values
	hasStarted  bool // it has passed --healthy-after and --check, and only --health is missing
	trialFailed bool // --check has not succeeded in time, or the turn was lost
	canRevert   bool // other values are known to work

	settling      bool // more changes may follow
	hasNewest     bool // the newest values make no difference to the command
	newestRefused bool // they did not work
}

// situation is the case that execFacts amount to.
type situation int

const (
	finished      situation = iota // the command has exited for good
	exitedOnTrial                  // so it gets the values back that have worked
	failedTrial                    // the same, although it still runs
	onHold                         // nothing may change now
	upToDate                       // the command works with the newest values
	keepingOld                     // it keeps its values, because the newest are refused
	outdated                       // it must get the newest values
)

func (f execFacts) situation() situation {
	if f.exited {
		return f.afterExit()
	}
	switch {
	case f.life != serving:
		return onHold
	case f.trialFailed:
		return failedTrial
	case f.settling, f.hasNewest && f.onTrial:
		return onHold
	case f.hasNewest:
		return upToDate
	case f.newestRefused:
		return keepingOld
	}
	return outdated
}

func (f execFacts) afterExit() situation {
	switch {
	case f.life != serving, !f.onTrial, !f.canRevert:
		return finished
	case f.exitCode == 0 && !f.restarted: // a job that has done its work
		return finished
	case f.exitCode == 0 && f.hasStarted: // an orderly stop, for example after a long drain
		return finished
	}
	return exitedOnTrial
}
