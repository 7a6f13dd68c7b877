package fsm

import (
	"math"

	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// recordList holds request records that are dropped in the order in which they came.
type recordList struct {
	byAge       recordQueue // the whole ones
	byKey       recordMap   // the records in byAge
	short       shortList
	total       recordUse
	byPrincipal sortedMap[string, recordUse]
}

func newRecordList() recordList {
	return recordList{
		byAge: newRecordQueue(), byKey: recordMap{hash: hashRecordKey}, short: newShortList(),
		byPrincipal: newSortedMap[string, recordUse](),
	}
}

func (l *recordList) copy() recordList {
	return recordList{l.byAge.copy(), l.byKey.copy(), l.short.copy(), l.total, l.byPrincipal.Copy()}
}

// find returns the whole record with a Record.Key, or nil.
func (l *recordList) find(key string) *Record { return l.byKey.get(key, &l.byAge) }

// add adds r, which must be newer than all others.
func (l *recordList) add(r Record) {
	l.byKey.add(r.Key, l.byAge.next)
	l.push(r)
}

// push is add for a Builder, which fills byKey at the end.
func (l *recordList) push(r Record) {
	l.byAge.push(r)
	l.charge(r.Principal, recordUse{count: 1, bytes: r.Size()})
}

// oldest returns the oldest record, which is whole or short. Both are nil if there is none.
func (l *recordList) oldest() (*Record, *shortrecord.Record) {
	whole, short := l.byAge.first(), l.short.Oldest()
	if short != nil && (whole == nil || short.Revision < whole.Revision) {
		return nil, short
	}
	return whole, nil
}

// pop drops the oldest record, and returns a gap that stands for it. There must be one.
func (l *recordList) pop() RecordGap {
	whole, short := l.oldest()
	if short != nil {
		return l.popShort()
	}
	l.byAge.pop()
	l.byKey.removeOldest(whole.Key)
	l.charge(whole.Principal, recordUse{count: -1, bytes: -whole.Size()})
	scope := whole.Scope()
	return RecordGap{Principal: whole.Principal, First: scope, Last: scope, Horizon: whole.Revision, AtMs: whole.AtMs}
}

func (l *recordList) popShort() RecordGap {
	oldest := *l.short.Oldest()
	w, _ := l.short.writers.Get(l.short.principalOf(&oldest))
	l.short.Pop()
	l.charge(w.Principal, shortUse(-1))
	if l.useOf(w.Principal).short == 0 {
		l.short.removeWriter(w)
	}
	return RecordGap{Principal: w.Principal, First: w.First, Last: w.Last, Horizon: oldest.Revision, AtMs: oldest.AtMs}
}

// oldestMs returns the time of the oldest record, and whether there is one.
func (l *recordList) oldestMs() (int64, bool) {
	switch whole, short := l.oldest(); {
	case short != nil:
		return short.AtMs, true
	case whole != nil:
		return whole.AtMs, true
	}
	return 0, false
}

// oldestRevision returns the revision of the oldest record, or the highest number if there is none.
func (l *recordList) oldestRevision() uint64 {
	switch whole, short := l.oldest(); {
	case short != nil:
		return short.Revision
	case whole != nil:
		return whole.Revision
	}
	return math.MaxUint64
}

// reachesBack reports whether there is a record from this time or before.
func (l *recordList) reachesBack(clockMs int64) bool {
	atMs, found := l.oldestMs()
	return found && atMs <= clockMs
}

func (l *recordList) useOf(principal string) recordUse {
	use, _ := l.byPrincipal.Get(principal)
	return use
}

func (l *recordList) charge(principal string, change recordUse) {
	l.total = l.total.plus(change)
	if use := l.useOf(principal).plus(change); use.count > 0 {
		l.byPrincipal.Set(principal, use)
	} else {
		l.byPrincipal.Delete(principal)
	}
}

// recordUse is what some records take of the two limits. short is a part of count.
type recordUse struct{ count, short, bytes int64 }

// fullLoad is the load of records that reach a limit. Rules use no floating point.
const fullLoad = 1 << 20

func shortUse(count int64) recordUse { return recordUse{count, count, count * shortrecord.Size} }

func (u recordUse) plus(more recordUse) recordUse {
	return recordUse{u.count + more.count, u.short + more.short, u.bytes + more.bytes}
}

func (u recordUse) whole() recordUse { return u.plus(shortUse(-u.short)) }

// weight returns what the records count towards Settings.MaxRequests.
func (u recordUse) weight() int64 { return u.count - u.short + (u.short+shortPerWhole-1)/shortPerWhole }

// load returns the share of the limit that u comes closer to, from 0 to about fullLoad.
func (u recordUse) load(limits *Settings) int64 {
	return max(u.weight()*fullLoad/max(1, limits.MaxRequests), u.bytes*fullLoad/max(1, limits.recordShare()))
}

// countLimit returns how many records Settings.MaxRequests allows, if the same share of them is short.
func (u recordUse) countLimit(limits *Settings) int64 {
	if u.count == 0 {
		return limits.MaxRequests
	}
	return limits.MaxRequests * u.count / u.weight()
}

// capacity returns how many records like these both limits allow.
func (u recordUse) capacity(limits *Settings) int64 {
	if u.count == 0 {
		return limits.MaxRequests
	}
	return min(u.countLimit(limits), limits.recordShare()/(u.bytes/u.count))
}
