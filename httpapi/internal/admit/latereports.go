package admit

import (
	"sync"
	"time"
)

const (
	// promptReports is how many consumers of a wave report at once. So a change for only a few is never kept waiting.
	promptReports = 32
	// A wave lasts wavePerClient for each client of the node, but at most maxWave.
	wavePerClient = 400 * time.Microsecond
	maxWave       = 1250 * time.Millisecond
	// reportPerDelivery is about how many times more a report costs a node than the response that causes it.
	reportPerDelivery = 4
	// minReportGap spreads the reports on a node whose processors are much quicker than its disk.
	minReportGap = 250 * time.Microsecond
	// maxReportDelay is as long as clients delay a report on a busy prefix, which rollouts allow for.
	maxReportDelay = 5 * time.Second
)

// lateReports lets a change reach a fleet before the reports about it take the node's time.
//
// A wave begins with a response to a consumer. Those who get theirs during the wave report after it, in the same order
// and reportPerDelivery times as far apart. So a slow node spreads them further, and has fewer consumers in a wave. The
// others take their turns among the deliveries.
type lateReports struct {
	mu         sync.Mutex // guards the fields below
	began, end time.Time  // of the wave
	count      int        // of its consumers
	last       time.Time  // when the last report is due; no wave begins before that
}

// DelayReport returns how long a consumer should wait with its report, if its response goes now. That consumer needs
// no BeginDelivery, unless the result is 0.
func (g *Gate) DelayReport() time.Duration {
	usage, l := g.Usage(), &g.lateReports
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if !now.Before(l.end) {
		if now.Before(l.last) {
			return 0
		}
		length := min(wavePerClient*time.Duration(max(usage.Links, usage.Watchers)), maxWave)
		l.began, l.end, l.count = now, now.Add(length), 0
	}
	l.count++
	due := l.end.Add(reportPerDelivery * now.Sub(l.began))
	if spaced := l.last.Add(minReportGap); spaced.After(due) {
		due = spaced
	}
	if l.count <= promptReports || due.Sub(now) > maxReportDelay {
		return 0
	}
	l.last = due
	return due.Sub(now)
}
