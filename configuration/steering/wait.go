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
		w.advancedAt, w.pause = d.Now, pollInterval/20
	}
	if s := d.Status; s != nil {
		if s.Counts.Healthy > w.healthy || d.trialBegan() > w.trial {
			w.healthy, w.trial, w.advancedAt = s.Counts.Healthy, d.trialBegan(), d.Now
		}
		if Unfilled(s) > 0 {
			w.successorWait = rollouts.SuccessorWait
		}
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
	if !d.Record.Policy().HasSuccessors() || d.Status.Rollout == nil {
		return 0
	}
	return max(d.bakeFrom, d.Status.Rollout.Recorded)
}

// hasExpired lets the clock of the stage decide, if there is one.
func (d *decision) hasExpired() bool {
	if d.clock != nil {
		return d.clock.hasExpired()
	}
	return d.Now.Sub(d.wait.advancedAt) > d.Timeout+d.wait.successorWait
}

func (d *decision) timeOut() Step {
	if late := d.clock.findStopped(); late != nil {
		step := d.fail(ShortLived)
		step.Stop = Stop{Name: late.Stopped}
		return step
	}
	if d.Status != nil && d.Status.Blocked {
		return d.fail(Blocked)
	}
	return d.fail(Stalled)
}
