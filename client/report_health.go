package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file runs the health check of a Reporter. health.go has its rules.

// sickPrefix begins the reason of a sick program.
const sickPrefix = "fails its health check: "

// healthCheck is guarded by Reporter.mu.
type healthCheck struct {
	healthState
	timer  *time.Timer        // for wakeAt; may be nil
	cancel context.CancelFunc // of the latest call; may be nil
}

// Health gives Follow a health check, see [ReporterOptions.Health]. A healthyWithin of 0 means a minute. The checks
// end with the context of Follow, so cancel that when a shutdown begins.
func Health(check func(context.Context) error, healthyWithin time.Duration) FollowOption {
	return func(f *follower) { f.health, f.healthyWithin = check, healthyWithin }
}

func newHealthCheck(o ReporterOptions) *healthCheck {
	if o.Health == nil {
		return nil
	}
	if o.HealthyWithin <= 0 {
		o.HealthyWithin = defaultHealthyWithin
	}
	if o.HealthyWithin <= healthDelay {
		logs.Warn("fencekv: HealthyWithin ends before the first health check begins, so every change counts as a sickness. "+
			"Make it more than 1s", "prefixes", o.Prefixes, "healthyWithin", o.HealthyWithin)
	}
	return &healthCheck{healthState: healthState{within: o.HealthyWithin, allowsSlowStart: o.AllowSlowStart}}
}

// HealthyWithin returns how long the health check may fail with the next values. It is 0 if no check runs.
func (r *Reporter) HealthyWithin() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.check == nil {
		return 0
	}
	return r.check.timeForFirstPass()
}

// warnOfIdleCheck is for a Reporter that can't report.
func warnOfIdleCheck(o ReporterOptions, why string) {
	if o.Health != nil {
		logs.Warn("fencekv: the program's health check never runs, because "+why, "prefixes", o.Prefixes)
	}
}

// combine returns the state to report for the one that the program says. A refusal of values wins. h may be nil.
func (h *healthCheck) combine(said string) (state string, sick bool) {
	switch {
	case h == nil, said != wire.ConsumerHealthy, h.phase == healthWell:
		return said, false
	case h.phase == healthSick:
		return wire.ConsumerRefused, true
	}
	return wire.ConsumerTrying, false
}

// onHealth handles an event of the check, and reports a new phase, warning or cause.
func (r *Reporter) onHealth(event func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	phase, warning, causeChanges := r.check.phase, r.check.warning, r.check.causeChanges
	event()
	r.advanceHealth()
	isNew := r.check.phase != phase || r.check.warning != warning || r.check.causeChanges != causeChanges
	if isNew && r.said.state == wire.ConsumerHealthy {
		r.compose()
		r.send()
	}
}

// callHealth runs the program's function. A panic must not end every instance at once.
func (r *Reporter) callHealth(ctx context.Context) {
	err := errors.New("it has not returned") // stays after runtime.Goexit
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
		failure := ""
		if err != nil {
			failure = cmp.Or(fmt.Sprint(err), "no reason given")
		}
		r.onHealth(func() {
			if ctx.Err() != nil { // the timer may be late, and a late result must not count
				r.advanceHealth()
			}
			r.check.returned(failure)
		})
	}()
	err = r.options.Health(ctx)
}

// The callers of the methods below hold r.mu.

// tellHealth passes the state that the program says on to the check.
func (r *Reporter) tellHealth(state string) {
	switch {
	case r.check == nil:
		return
	case state == wire.ConsumerTrying:
		r.check.change()
	case state == wire.ConsumerHealthy && r.check.phase == healthChanging:
		r.check.accept(time.Now())
	default:
		return
	}
	r.advanceHealth()
}

func (r *Reporter) stopHealth() {
	if r.check != nil {
		r.check.stop()
		r.advanceHealth()
	}
}

// reportFailedChecks is for an orderly stop. Rollouts add these up, because a worker may not live to fail three.
func (r *Reporter) reportFailedChecks() {
	if r.check == nil || r.newest.State != wire.ConsumerHealthy {
		return
	}
	if n := r.check.unreportedFailures(); n > 0 {
		r.newest.FailedChecks = int64(n)
		r.send()
	}
}

// advanceHealth begins and cancels calls, and sets the timer.
func (r *Reporter) advanceHealth() {
	h := r.check
	begins := h.advance(time.Now())
	isAwaited := h.call == callCurrent && !begins
	if h.cancel != nil && !isAwaited {
		h.cancel()
	}
	if begins {
		deadline := h.timeout
		ctx, cancel := context.WithDeadline(context.Background(), deadline)
		h.cancel = func() {
			if time.Now().Before(deadline) { // otherwise the check must see that it has timed out
				cancel()
			}
		}
		go r.callHealth(ctx)
	}
	if h.timer != nil {
		h.timer.Stop()
	}
	if at := h.wakeAt(); !at.IsZero() {
		h.timer = time.AfterFunc(time.Until(at), func() { r.onHealth(func() {}) })
	}
}
