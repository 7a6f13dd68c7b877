package fsm

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// These estimates of how fast records come and go are for the nodes. They may differ a little between replicas,
// so no rule of the log uses them.

// rateSample is how many of the newest records show the current rate of writes. A store that
// may keep only a few records uses fewer.
const rateSample = 10_000

// requestWindow returns Head.RequestWindowMs.
func (s *State) requestWindow() int64 {
	if s.level >= Level6 {
		return s.nextWindowMs()
	}
	return s.estimateWindow(s.clockMs, &s.settings)
}

// estimateWindow returns for how many milliseconds a lasting record written now will be kept. That is as
// long as the settings say, or less if new records will push it out before that at the current
// rate of writes.
func (t *recordTable) estimateWindow(clockMs int64, limits *Settings) int64 {
	kept, records := limits.RequestRetentionMs, &t.lasting
	sample := max(1, min(rateSample, records.total.capacity(limits)/2))
	if records.total.count < sample {
		return kept
	}
	recent, sinceMs := records.newest(sample)
	most := recent.capacity(limits)
	briefLoad := t.brief.useSince(clockMs - BriefRecordMs).load(limits) // older ones give way
	most -= most * min(briefLoad, fullLoad/2) / fullLoad
	return min(kept, most*min(max(1, clockMs-sinceMs), 2*kept)/recent.count)
}

// newest returns what about so many of the newest records take, and the time of the first. There must be enough.
func (l *recordList) newest(count int64) (use recordUse, sinceMs int64) {
	whole, short := l.timelines()
	least, most := max(0, count-short.count), min(count, whole.count)
	wholeCount := least + int64(sort.Search(int(most-least), func(i int) bool {
		taken := least + int64(i)
		return whole.nthNewestMs(taken+1) < short.nthNewestMs(count-taken)
	}))
	return l.estimate(wholeCount, count-wholeCount), min(whole.nthNewestMs(wholeCount), short.nthNewestMs(count-wholeCount))
}

// useSince returns what the records after a time take.
func (l *recordList) useSince(clockMs int64) recordUse {
	whole, short := l.timelines()
	return l.estimate(whole.countAfter(clockMs), short.countAfter(clockMs))
}

// estimate returns what so many whole records of average size and so many short ones take.
func (l *recordList) estimate(whole, short int64) recordUse {
	all := l.total.whole()
	return shortUse(short).plus(recordUse{count: whole, bytes: whole * (all.bytes / max(1, all.count))})
}

// steadyRate returns how many records a second can be added from now on, if each stays for keptMs and there
// is space for so many. It divides the list into parts, and lets each expire with its newest record.
func (l *recordList) steadyRate(space, keptMs, clockMs int64) int64 {
	const most = 32
	type part struct{ count, newestMs int64 }
	parts := make([]part, 0, 2*most)
	whole, short := l.timelines()
	for _, records := range [...]timeline{whole, short} {
		step := records.count/most + 1
		for older := int64(0); older < records.count; older += step {
			count := min(step, records.count-older)
			parts = append(parts, part{count, records.atMs(older + count - 1)})
		}
	}
	slices.SortFunc(parts, func(a, b part) int { return cmp.Compare(a.newestMs, b.newestMs) })

	rate, free := int64(math.MaxInt64), space-l.total.count
	for _, p := range parts {
		if leftMs := p.newestMs + keptMs - clockMs; leftMs > 0 {
			rate = min(rate, max(0, free)*1000/leftMs)
		}
		free += p.count
	}
	return rate
}

// timeline says when the records of one form came.
type timeline struct {
	count int64
	atMs  func(older int64) int64 // of the record that has so many older ones
}

func (l *recordList) timelines() (whole, short timeline) {
	wholeAtMs := func(older int64) int64 { return l.byAge.at(l.byAge.oldest + uint64(older)).AtMs }
	return timeline{int64(l.byAge.len()), wholeAtMs}, timeline{l.short.Len(), l.short.AboutWhen}
}

// nthNewestMs counts from 1. Number 0 is in the future.
func (t timeline) nthNewestMs(n int64) int64 {
	if n == 0 {
		return math.MaxInt64
	}
	return t.atMs(t.count - n)
}

func (t timeline) countAfter(clockMs int64) int64 {
	return t.count - int64(sort.Search(int(t.count), func(older int) bool { return t.atMs(int64(older)) > clockMs }))
}
