package ways

import (
	"sync/atomic"
	"time"
)

// A proxy with a frozen node loses a share of the requests, and only more copies help against that. A target is
// lossy after a copy of a renewal has quickly overtaken an earlier one there. A saturated node can't do that.

const (
	lossyFor = time.Minute
	// QuickCopyAfter is the time between copies at a lossy target. A response that takes so long ends that state.
	QuickCopyAfter = 400 * time.Millisecond
	// QuickCopies is how many one renewal gets, and the size of the allowance that pays for their connections.
	QuickCopies = 6
)

// lossiness says whether silence at a target means a lost request, and not a slow node.
type lossiness struct {
	until atomic.Pointer[time.Time]
}

func (l *lossiness) isLossy() bool {
	until := l.until.Load()
	return until != nil && time.Now().Before(*until)
}

// noteResponse notes a node's response to an urgent request.
func (l *lossiness) noteResponse(sent time.Time, overtook bool) {
	if time.Since(sent) >= QuickCopyAfter {
		l.until.Store(nil)
	} else if overtook {
		l.until.Store(new(time.Now().Add(lossyFor)))
	}
}
