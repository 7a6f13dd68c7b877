package duties

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	// clockTolerance is how far two wall clocks may differ, and still agree.
	clockTolerance = time.Minute
	// A renewal that meets the wrong clock loses its lock, so a node looks for a jump of its own often.
	lookForJumpEvery   = 100 * time.Millisecond
	askClockLimit      = time.Second // for which a hung voter can hold up the comparison
	compareClocksEvery = 10 * time.Second
	maxHandOverPause   = 10 * time.Minute
)

// Clocks limits the harm of one wrong wall clock, by which credentials would expire.
//
// A node's clock is wrong if most voters agree with each other, and none of them with it. The node then checks
// credentials and stamps the log by their time. If it leads, it also hands over, because its next jump makes it forget
// that time. Its successor is one of those voters, so that has no reason to hand over again. A leader that finds no
// successor keeps serving.
type Clocks struct {
	Life     *lifetime.Lifetime
	Members  *roster.Membership
	Peers    *roster.Peers
	Wall     func() time.Time
	Elapsed  func() time.Duration
	HandOver func(to []raftfix.Server) error
	Log      hclog.Logger
	Troubles *trouble.Set

	agreedOrigin atomic.Pointer[time.Time] // the voters' time minus Elapsed; nil unless this node's clock is wrong

	// Owned by Run. Each try to hand over holds writes up for a moment, and another rule may bring leadership
	// back. So the pause between tries grows until the clock is right.
	pause   time.Duration
	nextTry time.Duration // compare with Elapsed
}

// AgreedTime returns the time of most voters, if this node's clock is wrong.
func (c *Clocks) AgreedTime() (agreed time.Time, isWrong bool) {
	if origin := c.agreedOrigin.Load(); origin != nil {
		return origin.Add(c.Elapsed()), true
	}
	return agreed, false
}

// Run compares the clocks regularly, after a jump, and when this node begins to lead.
func (c *Clocks) Run() {
	var origin time.Time
	var due time.Duration
	var led bool
	for c.Life.PauseAbout(lookForJumpEvery) {
		hasJumped := c.origin().Sub(origin).Abs() > time.Second
		if hasJumped { // somebody may have set it right
			c.agreedOrigin.Store(nil)
		}
		leads := c.Members.Leads()
		if c.Members.HasLeader() && (hasJumped || leads != led || c.Elapsed() >= due) {
			origin, led = c.origin(), leads
			due = c.Elapsed() + c.compare(origin)
		}
	}
}

// origin returns the wall clock minus the monotonic one. Only a jump changes that.
func (c *Clocks) origin() time.Time { return c.Wall().Round(0).Add(-c.Elapsed()) }

// compare asks the voters for their time, and returns when to do that again. If no majority agrees, for example
// while a voter restarts, the last result stays.
func (c *Clocks) compare(origin time.Time) time.Duration {
	offsets := map[raftfix.Server]time.Duration{}
	voters := c.Members.Voters()
	for i, offset := range roster.AskAll(voters, func(s raftfix.Server) *time.Duration { return c.offsetOf(s, origin) }) {
		if offset != nil {
			offsets[voters[i]] = *offset
		}
	}
	majority, responded := len(voters)/2+1, len(offsets)
	maps.DeleteFunc(offsets, func(_ raftfix.Server, offset time.Duration) bool { return offset.Abs() <= clockTolerance })
	better, offset := findAgreeing(voters, offsets)
	if better != nil {
		c.agreedOrigin.Store(new(origin.Add(offset)))
	} else if responded-len(offsets) >= majority {
		c.agreedOrigin.Store(nil)
	}
	agreed, isWrong := c.AgreedTime()
	if !isWrong {
		c.pause = 0
		c.Troubles.End(trouble.Clock, "")
		return compareClocksEvery
	}
	c.Troubles.Report(c.Log, trouble.Clock, "", "ahead", c.Wall().Sub(agreed).Round(time.Minute))
	if better == nil || !c.Members.Leads() {
		return compareClocksEvery
	}
	c.tryHandOver(better)
	return min(c.pause, compareClocksEvery)
}

func (c *Clocks) tryHandOver(to []raftfix.Server) {
	if c.pause > 0 && c.Elapsed() < c.nextTry {
		return
	}
	c.pause = min(max(2*c.pause, time.Second), maxHandOverPause)
	if err := c.HandOver(to); err != nil {
		c.Log.Warn("no voter with a better clock has taken over", "error", err)
	}
	c.nextTry = c.Elapsed() + c.pause
}

// offsetOf returns how far a voter is ahead of a clock with this origin, or nil if it doesn't respond.
func (c *Clocks) offsetOf(s raftfix.Server, origin time.Time) *time.Duration {
	if s.ID == c.Members.Self {
		return new(time.Duration)
	}
	asked := c.Elapsed()
	theirs, err := askClock(c.Life.Ctx, c.Peers, s, askClockLimit)
	if err != nil || c.Elapsed()-asked > clockTolerance/2 { // this process was paused
		return nil
	}
	return new(theirs.Sub(origin.Add(asked)))
}

// findAgreeing returns a majority of the voters whose offsets agree, and the lowest of those. It may return nil.
func findAgreeing(voters []raftfix.Server, offsets map[raftfix.Server]time.Duration) ([]raftfix.Server, time.Duration) {
	for _, lowest := range slices.Sorted(maps.Values(offsets)) {
		agreeing := slices.DeleteFunc(slices.Clone(voters), func(s raftfix.Server) bool {
			offset, known := offsets[s]
			return !known || offset < lowest || offset > lowest+clockTolerance
		})
		if len(agreeing) > len(voters)/2 {
			return agreeing, lowest
		}
	}
	return nil, 0
}

// askClock returns the wall clock of another member.
func askClock(ctx context.Context, peers *roster.Peers, s raftfix.Server, limit time.Duration) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ms, err := peers.AskNumber(ctx, s, roster.MethodClock)
	return time.UnixMilli(int64(ms)), err
}
