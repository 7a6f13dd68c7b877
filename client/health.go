package client

import (
	"cmp"
	"fmt"
	"time"
)

// This file has the rules of the health check. It reads no clock and calls nothing. All clients have these rules,
// see DESIGN.md.

const (
	// healthDelay comes before the first check of new values. A reload often returns before the program uses them.
	healthDelay    = time.Second
	healthInterval = 5 * time.Second
	healthTimeout  = 3 * time.Second

	failuresToSicken = 3
	passesToHeal     = 2
	// failuresToWarn need not come in a row.
	failuresToWarn = 3
	// A sickness gets another cause after so many equal failures in a row, but only so often with the same values.
	failuresToChangeCause = 3
	maxCauseChanges       = 2

	defaultHealthyWithin = time.Minute
	// maxSlowStart stays well below the default timeout of a rollout. A longer wait for a pass was an outage.
	maxSlowStart = 5 * time.Minute
)

// healthPhase is what the checks have shown about the values that a program has.
type healthPhase int

const (
	healthChanging healthPhase = iota // the program starts or takes new values, and no check runs
	healthUnproven                    // it has accepted them, and no check has passed since
	healthWell
	healthSick
)

// healthCall is the state of the program's function.
type healthCall int

const (
	callNone    healthCall = iota
	callCurrent            // it runs, and its result will count
	callStale              // it runs, but too long or for earlier values
)

// healthState is the state machine. Call advance after each other method, and at the time that wakeAt returns.
type healthState struct {
	within time.Duration // how long the phase healthUnproven may last

	allowsSlowStart bool          // only the Go client has this, see ReporterOptions.AllowSlowStart
	acceptedAt      time.Time     // of the current values; zero once a check has passed with them
	lastStart       time.Duration // from the latest acceptedAt to its first pass

	phase   healthPhase
	streak  int    // results in a row that speak against the phase
	failure string // of the last check. While the program is sick, only noteCause changes it
	stopped bool   // a shutdown has begun, so no further check counts

	// warning is a failure that has not made the program sick. Each report pushes an older one out of the history
	// that rollouts read, so it is set at most once while unproven, and once while well.
	warning  string
	failures int // while well with these values

	latest       string // the result of the last check, in any phase
	repeats      int    // how many checks in a row had it
	causeChanges int    // with these values

	call     healthCall
	due      time.Time // of the next check
	timeout  time.Time // of the open check; zero if there is none
	deadline time.Time // of the phase healthUnproven
}

// change notes that the program is about to use other values.
func (h *healthState) change() {
	h.enter(healthChanging)
	h.failures, h.repeats, h.causeChanges = 0, 0, 0
	h.closeCheck()
}

// accept notes that the program works with its values, as far as it knows.
func (h *healthState) accept(now time.Time) {
	if h.phase != healthChanging {
		return
	}
	h.enter(healthUnproven)
	within := h.timeForFirstPass()
	h.acceptedAt, h.due, h.deadline = now, now.Add(healthDelay), now.Add(within)
	h.failure = fmt.Sprintf("no result within %s", within)
}

func (h *healthState) timeForFirstPass() time.Duration {
	if h.allowsSlowStart && h.lastStart <= maxSlowStart {
		return max(h.within, min(2*h.lastStart, maxSlowStart))
	}
	return h.within
}

// unreportedFailures returns the failures since the first pass, if they are too few for a warning.
func (h *healthState) unreportedFailures() int {
	if h.phase != healthWell || h.failures >= failuresToWarn {
		return 0
	}
	return h.failures
}

// stop ends the checks for good.
func (h *healthState) stop() {
	h.stopped = true
	h.closeCheck()
}

// returned takes the result of the program's function. An empty failure is a pass.
func (h *healthState) returned(failure string) {
	counts := h.call == callCurrent
	h.call = callNone
	if counts {
		h.count(failure)
	}
}

// advance handles what is due, and reports whether the program's function must be called now.
func (h *healthState) advance(now time.Time) bool {
	if !h.isChecking() {
		return false
	}
	if h.isOpen() && !now.Before(h.timeout) {
		h.count(fmt.Sprintf("no result within %s", healthTimeout))
	}
	if h.phase == healthUnproven && !now.Before(h.deadline) {
		h.enter(healthSick)
	}
	if !now.Before(h.due) {
		h.due, h.timeout = now.Add(healthInterval), now.Add(healthTimeout)
	}
	// A check waits for a stale call. If that hangs, one check after another times out.
	if !h.isOpen() || h.call != callNone {
		return false
	}
	h.call = callCurrent
	return true
}

// wakeAt returns when advance has work, or the zero time.
func (h *healthState) wakeAt() time.Time {
	if !h.isChecking() {
		return time.Time{}
	}
	next := h.due
	if h.isOpen() {
		next = h.timeout
	}
	if h.phase == healthUnproven && h.deadline.Before(next) {
		return h.deadline
	}
	return next
}

// count ends the open check with a result.
func (h *healthState) count(failure string) {
	h.closeCheck()
	passed := failure == ""
	if passed && !h.acceptedAt.IsZero() {
		began := h.due.Add(-healthInterval) // this check
		h.lastStart, h.acceptedAt = began.Sub(h.acceptedAt).Round(time.Second), time.Time{}
	}
	if h.phase != healthSick {
		h.failure = failure
	}
	h.noteCause(failure)
	switch {
	case h.phase == healthUnproven && passed:
		h.enter(healthWell)
	case h.phase == healthUnproven:
		h.warning = cmp.Or(h.warning, failure)
	case h.phase == healthWell && !passed:
		h.failures++
		if h.failures == failuresToWarn {
			h.warning = failure
		}
		h.extendStreak(failuresToSicken, healthSick)
	case h.phase == healthSick && passed:
		h.extendStreak(passesToHeal, healthWell)
	default:
		h.streak = 0
	}
}

// noteCause replaces the cause of a sickness if the checks keep failing in another way.
func (h *healthState) noteCause(result string) {
	if result != h.latest {
		h.latest, h.repeats = result, 0
	}
	h.repeats++
	isOtherCause := h.phase == healthSick && result != "" && result != h.failure
	if isOtherCause && h.repeats >= failuresToChangeCause && h.causeChanges < maxCauseChanges {
		h.failure = result
		h.causeChanges++
	}
}

func (h *healthState) extendStreak(enough int, next healthPhase) {
	h.streak++
	if h.streak == enough {
		h.enter(next)
	}
}

func (h *healthState) enter(phase healthPhase) { h.phase, h.streak, h.warning = phase, 0, "" }

func (h *healthState) closeCheck() {
	h.timeout = time.Time{}
	if h.call == callCurrent {
		h.call = callStale
	}
}

func (h *healthState) isChecking() bool { return !h.stopped && h.phase != healthChanging }

func (h *healthState) isOpen() bool { return !h.timeout.IsZero() }
