package expiry

import "time"

// Clock returns the time by which credentials expire, for a reading of this node's clock. That is the same time,
// unless the other nodes have shown it to be wrong.
type Clock func(local time.Time) time.Time

// ClockOf returns the Clock of a node, see cluster.Node.AgreedTime.
func ClockOf(node any) Clock {
	member, isMember := node.(interface{ AgreedTime() (time.Time, bool) })
	return func(local time.Time) time.Time {
		if isMember {
			if agreed, isWrong := member.AgreedTime(); isWrong {
				return agreed
			}
		}
		return local
	}
}

// Now returns the present time.
func (c Clock) Now() time.Time { return c(time.Now()) }
