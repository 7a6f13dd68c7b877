package steering

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// stageClock times one stage of a rollout that allows orderly stops. In each service that the nodes list, one
// process must outlast the bake. The stage has one timeout, so processes that keep stopping can't extend it.
type stageClock struct {
	timeout, bake time.Duration
	now           time.Time // of the current decision

	advancedAt       time.Time
	healthy, waiting int64         // the best counts so far
	canaries         int           // as in State
	successorWait    time.Duration // added to the timeout after an end that was not orderly

	bakeBegan time.Time // zero until then
	listed    []wire.Survivors
	seenAt    map[uint64]time.Time     // by report, when a process was first listed
	longest   map[string]time.Duration // by service, for how long one process was listed
	outlasted map[string]time.Time     // by service, when the bake of its survivor began
	successor map[string]time.Time     // by service, when the bake began again after its first stop
	announced bool                     // the user knows that the stage waits for a survivor
	advised   bool                     // the user knows that successors stop too
}

func newStageClock(timeout, bake time.Duration, now time.Time) *stageClock {
	return &stageClock{
		timeout: timeout, bake: bake, now: now, advancedAt: now, waiting: math.MaxInt64,
		seenAt: map[uint64]time.Time{}, longest: map[string]time.Duration{}, outlasted: map[string]time.Time{},
		successor: map[string]time.Time{},
	}
}

// at returns a copy of the clock, which may be nil, for a later time.
func (c *stageClock) at(now time.Time) *stageClock {
	if c == nil {
		return nil
	}
	next := *c
	next.now = now
	next.seenAt, next.longest = maps.Clone(c.seenAt), maps.Clone(c.longest)
	next.outlasted, next.successor = maps.Clone(c.outlasted), maps.Clone(c.successor)
	return &next
}

// beginBake does nothing for a nil clock.
func (c *stageClock) beginBake() {
	if c != nil {
		c.bakeBegan = c.now
		clear(c.outlasted)
		clear(c.successor)
	}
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

func (c *stageClock) noteSurvivors(all []wire.Survivors) {
	c.listed = all
	for _, s := range all {
		for _, report := range s.Reports {
			if c.seenAt[report].IsZero() {
				c.seenAt[report] = c.now
			}
			c.longest[s.Service] = max(c.longest[s.Service], c.now.Sub(c.seenAt[report]))
		}
		if began := c.bakingSince(s); len(s.Reports) > 0 && !c.bakeBegan.IsZero() && c.now.Sub(began) >= c.bake {
			c.outlasted[s.Service] = began
		}
	}
}

// bakingSince returns when the bake began for the best candidate of a service. Without one, that is now.
func (c *stageClock) bakingSince(s wire.Survivors) time.Time {
	if began, ok := c.outlasted[s.Service]; ok {
		return began
	}
	began := c.now
	for _, report := range s.Reports {
		if c.seenAt[report].Before(began) {
			began = c.seenAt[report]
		}
	}
	return later(began, c.bakeBegan)
}

// bakeEnd returns when the bake ends, if no further process stops.
func (c *stageClock) bakeEnd() time.Time {
	began := c.bakeBegan
	for _, s := range c.listed {
		began = later(began, c.bakingSince(s))
	}
	return began.Add(c.bake)
}

func (c *stageClock) hasCandidates() bool {
	return !slices.ContainsFunc(c.listed, func(s wire.Survivors) bool { return len(s.Reports) == 0 })
}

// isOutlasted reports whether each service has had its survivor. A nil clock asks for none.
func (c *stageClock) isOutlasted() bool {
	return c == nil || !slices.ContainsFunc(c.listed, func(s wire.Survivors) bool { return c.outlasted[s.Service].IsZero() })
}

// hasExpired reports whether the timeout has passed, which excludes one bake. Processes that are baking by then may
// finish, or one deployment would undo a change whose bake is longer than the timeout.
func (c *stageClock) hasExpired() bool {
	deadline := c.advancedAt.Add(c.timeout + c.successorWait)
	if c.bakeBegan.IsZero() {
		return c.now.After(deadline)
	}
	deadline = deadline.Add(c.bake)
	if end := c.bakeEnd(); c.hasCandidates() && end.Add(-c.bake).Before(deadline) {
		deadline = later(deadline, end.Add(c.timeout))
	}
	return c.now.After(deadline)
}

// findStopped returns a service whose stops hold the stage up, or nil. The clock may be nil.
func (c *stageClock) findStopped() *wire.Survivors {
	if c == nil {
		return nil
	}
	for _, s := range c.listed {
		isLate := !c.bakeBegan.IsZero() && c.outlasted[s.Service].IsZero() && c.bakingSince(s).After(c.bakeBegan)
		if s.Stopped != "" && (isLate || len(s.Reports) == 0) {
			return &s
		}
	}
	return nil
}

// noteSuccessor is for a result of findStopped. It reports whether the service's first successor has stopped too.
func (c *stageClock) noteSuccessor(s wire.Survivors) (hasStopped bool) {
	first, isKnown := c.successor[s.Service]
	if !isKnown && len(s.Reports) > 0 {
		c.successor[s.Service] = c.bakingSince(s)
	}
	return isKnown && c.bakingSince(s).After(first)
}

func (c *stageClock) describeStop(s *wire.Survivors) Stop {
	return Stop{Name: s.Stopped, Longest: c.longest[s.Service]}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
