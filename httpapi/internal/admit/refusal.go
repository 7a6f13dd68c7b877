package admit

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Refusal says which limit a request exceeds. Nothing was changed, and the caller may retry.
type Refusal struct {
	Code   wire.Code
	Detail string // empty for the text of the code
	Limit  string // the name of a principal's limit; empty for others
	Bound  int64  // the value of Limit
}

func (r *Refusal) Error() string { return string(r.Code) + ": " + r.Detail }

var errOverloaded error = &Refusal{Code: wire.CodeOverloaded}

const (
	// maxDelayed limits the refusals that are delayed, those with ErrStrangers and all others. Each
	// takes about delayedBytes of memory.
	maxDelayed   = 8192
	delayedBytes = 20_000

	refusalInterval = 500 * time.Microsecond
	maxRefusalDelay = time.Second // for refusals that keep the pace. Any others take up to twice as long

	// strangerInterval is the least time between two refusals with ErrStrangers.
	strangerInterval = time.Millisecond
)

// DelayRefusal returns when a refusal may be sent. Release the request's ticket first, and call done
// when the refusal is sent. If too many are delayed already, it returns false at once.
//
// Refusing a request costs time too. A node that refuses as fast as it is asked has no time left for
// Raft, and loses its leadership. Hanging up doesn't end the delay, or callers could do that to send
// more.
//
// A refusal with ErrStrangers may wait for long, so dropBody is called before.
func (g *Gate) DelayRefusal(refusal error, dropBody func()) (delayed bool, done func()) {
	count, stranger := &g.delayed, errors.Is(refusal, ErrStrangers)
	if stranger {
		count = &g.delayedStrangers
	}
	done = func() { count.Add(-1) }
	switch {
	case count.Add(1) > g.maxDelayed:
		return false, done
	case stranger:
		dropBody()
		g.delayStranger()
	default:
		g.PaceRefusal()
	}
	return true, done
}

// PaceRefusal waits until the next refusal may be sent. Unlike DelayRefusal it counts no memory, so
// it is for requests that keep their ticket, such as a batch that refuses a line.
func (g *Gate) PaceRefusal() {
	_ = Sleep(g.draining, g.refusalDelay(time.Now())) // a node that shuts down answers at once
}

// refusalDelay returns how long to delay a refusal that is ready now.
func (g *Gate) refusalDelay(now time.Time) time.Duration {
	g.refusalsMu.Lock()
	defer g.refusalsMu.Unlock()
	delay, ok := g.refusals.Reserve(Pace{Interval: refusalInterval, MaxDelay: maxRefusalDelay}, now)
	if !ok {
		// The delay is random, because callers that are answered together also return together.
		return maxRefusalDelay + rand.N(maxRefusalDelay)
	}
	return delay
}

// delayStranger lets refusals with ErrStrangers go out one by one. With a Pacer, all that are due would
// go out together after the node was slow for a moment, and make it slow again.
func (g *Gate) delayStranger() {
	if g.strangerExit.acquire(g.draining) == nil {
		time.Sleep(strangerInterval)
		g.strangerExit.release()
	}
}
