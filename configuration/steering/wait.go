package steering

import (
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
)

const pollInterval = time.Second // at most; the first polls of a wait come faster

// wait lasts while the status is not at the goal of the activity. Its timeout starts again whenever more consumers
// are healthy, because a large fleet takes its turns for hours, and when a trial is repeated.
type wait struct {
	advancedAt    time.Time // zero before the first poll
	healthy       int64
	trial         uint64        // see trialBegan
	successorWait time.Duration // added to the timeout
	pause         time.Duration // before the next poll
}

// keepWaiting returns a step with the action, unless the timeout has passed.
func (d *decision) keepWaiting(action Action) Step {
	w := &d.wait
	if w.advancedAt.IsZero() {
		w.advancedAt, w.pause = d.now, pollInterval/20
	}
	if healthy := d.status.Counts.Healthy; healthy > w.healthy || d.trialBegan() > w.trial {
		w.healthy, w.trial, w.advancedAt = healthy, d.trialBegan(), d.now
	}
	if Unfilled(d.status) > 0 {
		w.successorWait = rollouts.SuccessorWait
	}
	if d.hasExpired() {
		return d.timeOut()
	}
	step := Step{Action: action, Pause: w.pause}
	w.pause = min(w.pause*3/2, pollInterval)
	return step
}

// trialBegan returns a revision that rises with each end, replacement and successor. It is 0 without successors.
func (d *decision) trialBegan() uint64 {
	if !d.Record.Policy().HasSuccessors() {
		return 0
	}
	return max(d.bakeFrom, d.status.Rollout.Recorded)
}

// hasExpired lets the clock of the stage decide, if there is one.
func (d *decision) hasExpired() bool {
	if d.clock != nil {
		return d.clock.hasExpired()
	}
	return d.now.Sub(d.wait.advancedAt) > d.timeout()+d.wait.successorWait
}

func (d *decision) timeOut() Step {
	if late := d.clock.findStopped(); late != nil {
		step := d.fail(ShortLived)
		step.Verdict.Stopped = late.Stopped
		return step
	}
	if d.status.Blocked {
		return d.fail(Blocked)
	}
	return d.fail(Stalled)
}
