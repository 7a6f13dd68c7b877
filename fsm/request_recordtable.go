package fsm

import (
	"iter"
	"slices"
)

// recordTable holds the request records. Both lists share the limits of Settings.
type recordTable struct {
	lasting recordList // for Settings.RequestRetentionMs
	horizon uint64     // revision of the newest record that was dropped without leaving a gap

	// From Level4 on, see request_brief.go.
	brief      recordList
	gaps       sortedMap[string, RecordGap] // by principal
	gapHorizon uint64                       // no gap has a higher one; only saves searches
}

func newRecordTable() recordTable {
	return recordTable{lasting: newRecordList(), brief: newRecordList(), gaps: newSortedMap[string, RecordGap]()}
}

func (t *recordTable) copy() recordTable {
	next := *t
	next.lasting, next.brief, next.gaps = t.lasting.copy(), t.brief.copy(), t.gaps.Copy()
	return next
}

// Horizon returns the revision of the newest request record that was dropped. A request that was
// first sent before this revision may have taken effect and been forgotten. For a brief ID, use HorizonOf.
func (t *recordTable) Horizon() uint64 { return t.horizon }

// Records yields the request records, the oldest first.
func (t *recordTable) Records() iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		brief := slices.Collect(t.brief.byAge.all())
		for r := range t.lasting.byAge.all() {
			for ; len(brief) > 0 && brief[0].Revision < r.Revision; brief = brief[1:] {
				if !yield(brief[0]) {
					return
				}
			}
			if !yield(r) {
				return
			}
		}
		slices.Values(brief)(yield)
	}
}

// LastingRecords yields those of Records that are not brief.
func (t *recordTable) LastingRecords() iter.Seq[*Record] { return t.lasting.byAge.all() }

// findRecord returns the record with a Record.Key, or nil.
func (t *recordTable) findRecord(key string) *Record {
	if r := t.lasting.find(key); r != nil || t.brief.total.count == 0 {
		return r
	}
	return t.brief.find(key)
}

func (t *recordTable) recordUse() recordUse { return t.lasting.total.plus(t.brief.total) }

// addRecord adds r, which must be newer than all others.
func (s *State) addRecord(r Record) {
	if s.staysBriefly(&r) {
		s.brief.add(r)
	} else {
		s.lasting.add(r)
	}
}

// dropRecord drops one record whose time is over, or an old one if there are too many. It reports
// whether it did. Brief ones above their reserve go first, because their requests still can't run twice.
func (t *recordTable) dropRecord(clockMs int64, limits *Settings) bool {
	use, expiredMs := t.recordUse(), clockMs-limits.RequestRetentionMs
	tooMany := use.count > limits.MaxRequests || use.bytes > limits.recordShare()
	switch {
	case t.lasting.reachesBack(expiredMs):
		t.horizon = max(t.horizon, t.lasting.pop().Revision)
	case t.brief.reachesBack(expiredMs):
		t.horizon = max(t.horizon, t.brief.pop().Revision)
	case t.brief.reachesBack(clockMs-BriefRecordMs) && (tooMany || t.brief.total.load(limits) > t.allowance(limits)),
		tooMany && t.brief.total.load(limits) > briefReserve:
		t.widenGap(t.brief.pop())
	case tooMany:
		t.horizon = max(t.horizon, t.lasting.pop().Revision)
	default:
		return false
	}
	return true
}

// rateSample is how many of the newest records show the current rate of writes. A store that
// may keep only a few records uses fewer.
const rateSample = 10_000

// requestWindow returns for how many milliseconds a lasting record written now will be kept. That is as
// long as the settings say, or less if new records will push it out before that at the current
// rate of writes.
func (t *recordTable) requestWindow(clockMs int64, limits *Settings) int64 {
	kept, records := limits.RequestRetentionMs, &t.lasting
	most := records.capacity(limits)
	sample := max(1, min(rateSample, most/2))
	if records.total.count < sample {
		return kept
	}
	span := max(1, clockMs-records.byAge.at(records.byAge.next-uint64(sample)).AtMs)
	return min(kept, (most-min(t.brief.total.count, most/2))*span/sample)
}
