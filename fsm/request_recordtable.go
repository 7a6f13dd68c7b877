package fsm

import (
	"iter"
	"slices"

	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// recordTable holds the request records. Both lists share the limits of Settings.
type recordTable struct {
	lasting recordList // for Settings.RequestRetentionMs
	horizon uint64     // revision of the newest record that was dropped without leaving a gap

	// From Level4 on, see request_brief.go.
	brief      recordList
	gaps       sortedMap[string, RecordGap] // by principal
	gapHorizon uint64                       // no gap has a higher one; only saves searches

	hashKey shortrecord.Key // from Level5 on, see request_short.go

	// From Level6 on, see request_promise.go.
	windows Windows
	hashes  shortrecord.Queue
}

func newRecordTable() recordTable {
	return recordTable{
		lasting: newRecordList(), brief: newRecordList(), gaps: newSortedMap[string, RecordGap](),
		hashes: shortrecord.Queue{Bare: true},
	}
}

func (t *recordTable) copy() recordTable {
	next := *t
	next.lasting, next.brief, next.gaps = t.lasting.copy(), t.brief.copy(), t.gaps.Copy()
	return next
}

// Horizon returns the revision of the newest request record that was dropped. A request that was
// first sent before this revision may have taken effect and been forgotten. For a brief ID, use HorizonOf.
func (t *recordTable) Horizon() uint64 { return t.horizon }

// Records yields the whole request records, the oldest first. A busy store also has ShortRecords.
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

// RecordLimit returns how many records Settings.MaxRequests allows. That is more if some are short.
func (s *State) RecordLimit() int64 { return s.recordUse().countLimit(&s.settings) }

func (t *recordTable) list(brief bool) *recordList {
	if brief {
		return &t.brief
	}
	return &t.lasting
}

// findRecord returns the record with a Record.Key, or nil.
func (t *recordTable) findRecord(key string) *Record { return t.findHashed(key, new(lazyHash)) }

// findHashed is findRecord for a caller that needs the hash again.
func (t *recordTable) findHashed(key string, hash *lazyHash) *Record {
	if r := t.findIn(&t.lasting, key, hash); r != nil || t.brief.total.count == 0 {
		return r
	}
	return t.findIn(&t.brief, key, hash)
}

func (t *recordTable) findIn(l *recordList, key string, hash *lazyHash) *Record {
	if r := l.find(key); r != nil || l.short.Len() == 0 {
		return r
	}
	return l.short.find(key, hash.get(&t.hashKey, key))
}

func (t *recordTable) recordUse() recordUse { return t.lasting.total.plus(t.brief.total) }

// requestBytes returns Counts.RequestBytes.
func (t *recordTable) requestBytes() int64 {
	return t.recordUse().bytes + t.hashes.Len()*shortrecord.BareSize
}

// addRecord adds r as a whole record. It must be newer than all others.
func (s *State) addRecord(r Record) {
	l := s.list(s.staysBriefly(&r))
	s.giveWindow(l, r.Revision, recordUse{count: 1, bytes: r.Size()})
	l.add(r)
}

// dropRecords calls dropRecord for up to so many whole records, or the short ones that count as much.
func (s *State) dropRecords(most int) {
	least := s.recordUse().weight() - int64(most)
	for s.dropRecord() && s.recordUse().weight() > least {
	}
	s.dropHashes(most * shortPerWhole)
}

// dropRecord drops one record whose time is over, or an old one if there are too many. It reports
// whether it did. Brief ones above their reserve go first, because their requests still can't run twice.
func (s *State) dropRecord() bool {
	t, limits := &s.recordTable, &s.settings
	use, expiredMs := t.recordUse(), s.clockMs-limits.RequestRetentionMs
	tooMany := use.weight() > limits.MaxRequests || use.bytes > limits.recordShare()
	switch {
	case t.lasting.reachesBack(expiredMs):
		s.forgetOldest(&t.lasting)
	case t.brief.reachesBack(expiredMs):
		s.forgetOldest(&t.brief)
	case s.hasSpareRecord() && (tooMany || s.level < Level5 && t.brief.total.load(limits) > t.allowance(limits)),
		tooMany && t.brief.total.load(limits) > briefReserve:
		t.widenGap(t.brief.pop())
	case tooMany:
		s.forgetOldest(&t.lasting)
	default:
		return false
	}
	return true
}

// forgetOldest drops the oldest record of l without leaving a gap.
func (s *State) forgetOldest(l *recordList) {
	if s.level >= Level6 {
		s.leaveHash(l)
	}
	s.horizon = max(s.horizon, l.pop().Horizon)
}
