package machine

import "time"

// A node is calm if it has applied fewer than calmRate entries a second for calmTime. A snapshot then disturbs almost
// nobody, so it is worth taking after a calmShare of the usual entries. That shortens the next start.
const (
	calmTime  = 20 * time.Second
	calmRate  = 100
	calmShare = 8

	leastCalmEntries = 32_768 // fewer are applied too quickly to matter
)

// calm measures for how long a node has been calm.
type calm struct {
	since    time.Duration // by Elapsed, as is lookedAt
	lookedAt time.Duration
	index    uint64 // the newest entry at that time
}

// look notes the newest entry, and returns for how long the node has been calm.
func (c *calm) look(now time.Duration, index uint64) time.Duration {
	passed := now - c.lookedAt
	if passed < time.Second { // too short for a rate
		return c.lookedAt - c.since
	}
	if float64(index-c.index) >= calmRate*passed.Seconds() {
		c.since = now
	}
	c.lookedAt, c.index = now, index
	return now - c.since
}
