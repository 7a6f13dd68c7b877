package steering

import (
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// stageClock times one stage of a rollout that allows orderly stops. Each service that the nodes list must be healthy
// for the time of a bake. The stage has one timeout, so processes that keep stopping can't extend it.
type stageClock struct {
	timeout, bake time.Duration

	now      time.Time        // of the current decision
	services []wire.Survivors // as the last status has listed them
	listedAt time.Time        // when that was

	advancedAt       time.Time
	healthy, waiting int64         // the best counts so far
	canaries         int           // as in State
	successorWait    time.Duration // added to the timeout after an end that was not orderly

	bakeBegan time.Time // zero until then
}

// at returns a copy of the clock, which may be nil, for a later time.
func (c *stageClock) at(now time.Time) *stageClock {
	if c == nil {
		return nil
	}
	next := *c
	next.now = now
	return &next
}

// assessSurvivors gives the status to the clock of the stage, if there is one. Its goal is that each service has had its
// bake, or has a healthy process.
func (d *decision) assessSurvivors() finding {
	c := d.clock
	if c == nil {
		return reached
	}
	c.services, c.listedAt = Survivors(d.status), d.now
	c.noteProgress(d.status, d.canaries)
	return reachedIf(!slices.ContainsFunc(c.services, c.lacksProcess))
}

// noteProgress starts the timeout again if the stage has come further than ever, or must repeat a trial.
func (c *stageClock) noteProgress(s *wire.RolloutStatus, canaries int) {
	if s.Counts.Healthy > c.healthy || canaries != c.canaries {
		c.healthy, c.canaries, c.advancedAt = s.Counts.Healthy, canaries, c.now
	}
	if s.HeldBy == "" && s.Counts.Waiting < c.waiting { // after a scale-in, only this shows that the rest take their turns
		c.waiting, c.advancedAt = s.Counts.Waiting, c.now
	}
	if Unfilled(s) > 0 && s.Stages.Trials.BakeFrom != 0 {
		c.successorWait = rollouts.SuccessorWait
	}
}

// healthyFor returns how much of the latest period counts towards the bake of a service.
func (c *stageClock) healthyFor(s wire.Survivors, period time.Duration) (sum time.Duration) {
	for _, span := range s.Healthy {
		length := min(period, time.Duration(span.FromMsAgo)*time.Millisecond) - time.Duration(span.ToMsAgo)*time.Millisecond
		if s.AddsUp || span.ToMsAgo == 0 || length >= c.bake {
			sum += max(0, length)
		}
	}
	return sum
}

// isThrough reports whether the stage needs nothing more of a service. One that has ended, as a batch job does,
// can't bake any longer.
func (c *stageClock) isThrough(s wire.Survivors) bool {
	switch {
	case s.Ended:
		return true
	case c.bakeBegan.IsZero():
		return false
	}
	return c.healthyFor(s, c.listedAt.Sub(c.bakeBegan)) >= c.bake
}

func (c *stageClock) lacksProcess(s wire.Survivors) bool {
	return len(s.Reports) == 0 && !c.isThrough(s)
}

// isBaked reports whether each service is through. A nil clock asks for none.
func (c *stageClock) isBaked() bool {
	return c == nil || !slices.ContainsFunc(c.services, func(s wire.Survivors) bool { return !c.isThrough(s) })
}

// delayOf returns how much of the current bake a service has missed.
func (c *stageClock) delayOf(s wire.Survivors) time.Duration {
	if c.bakeBegan.IsZero() || c.isThrough(s) {
		return 0
	}
	period := c.listedAt.Sub(c.bakeBegan)
	return period - c.healthyFor(s, period)
}

// bakeEnd returns when the bake ends, if no further process stops.
func (c *stageClock) bakeEnd() time.Time {
	var delay time.Duration
	for _, s := range c.services {
		delay = max(delay, c.delayOf(s))
	}
	return c.bakeBegan.Add(c.bake + delay)
}

// hasExpired reports whether the timeout has passed, which excludes one bake. Processes that are baking by then may
// finish, or one deployment would undo a change whose bake is longer than the timeout.
func (c *stageClock) hasExpired() bool {
	deadline := c.advancedAt.Add(c.timeout + c.successorWait)
	if c.bakeBegan.IsZero() {
		return c.now.After(deadline)
	}
	deadline = deadline.Add(c.bake)
	if end := c.bakeEnd(); !slices.ContainsFunc(c.services, c.lacksProcess) && end.Add(-c.bake).Before(deadline) {
		deadline = later(deadline, end.Add(c.timeout))
	}
	return c.now.After(deadline)
}

// FindStopped names a consumer whose stop holds the open stage up, or returns "". bakeBegan is zero before the bake.
func FindStopped(s *wire.RolloutStatus, bake time.Duration, bakeBegan, now time.Time) string {
	c := &stageClock{bake: bake, services: Survivors(s), listedAt: now, bakeBegan: bakeBegan}
	if late := c.findStopped(); late != nil {
		return late.Stopped
	}
	return ""
}

// findStopped returns a service whose stops hold the stage up, or nil. The clock may be nil.
func (c *stageClock) findStopped() *wire.Survivors {
	if c == nil {
		return nil
	}
	for _, s := range c.services {
		isLate := c.lacksProcess(s) || c.delayOf(s) > 0
		if s.Stopped != "" && isLate {
			return &s
		}
	}
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
