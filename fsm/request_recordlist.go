package fsm

// recordList holds request records that are dropped in the order in which they came.
type recordList struct {
	byAge       recordQueue
	byKey       recordMap // the records in byAge
	total       recordUse
	byPrincipal sortedMap[string, recordUse]
}

func newRecordList() recordList {
	return recordList{byAge: newRecordQueue(), byKey: recordMap{hash: hashRecordKey}, byPrincipal: newSortedMap[string, recordUse]()}
}

func (l *recordList) copy() recordList {
	return recordList{l.byAge.copy(), l.byKey.copy(), l.total, l.byPrincipal.Copy()}
}

// find returns the record with a Record.Key, or nil.
func (l *recordList) find(key string) *Record { return l.byKey.get(key, &l.byAge) }

// add adds r, which must be newer than all others.
func (l *recordList) add(r Record) {
	l.byKey.add(r.Key, l.byAge.next)
	l.push(r)
}

// push is add for a Builder, which fills byKey at the end.
func (l *recordList) push(r Record) {
	l.byAge.push(r)
	l.charge(r.Principal, recordUse{1, r.Size()})
}

// pop drops the oldest record, and returns it. There must be one.
func (l *recordList) pop() *Record {
	oldest := l.byAge.first()
	l.byAge.pop()
	l.byKey.removeOldest(oldest.Key)
	l.charge(oldest.Principal, recordUse{-1, -oldest.Size()})
	return oldest
}

// reachesBack reports whether there is a record from this time or before.
func (l *recordList) reachesBack(clockMs int64) bool {
	oldest := l.byAge.first()
	return oldest != nil && oldest.AtMs <= clockMs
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

// capacity returns how many records of the list's average size the limits allow.
func (l *recordList) capacity(limits *Settings) int64 {
	if l.total.count == 0 {
		return limits.MaxRequests
	}
	return min(limits.MaxRequests, limits.recordShare()/(l.total.bytes/l.total.count))
}

// recordUse is what some records take of the two limits.
type recordUse struct{ count, bytes int64 }

// fullLoad is the load of records that reach a limit. Rules use no floating point.
const fullLoad = 1 << 20

func (u recordUse) plus(more recordUse) recordUse {
	return recordUse{u.count + more.count, u.bytes + more.bytes}
}

// load returns the share of the limit that u comes closer to, from 0 to about fullLoad.
func (u recordUse) load(limits *Settings) int64 {
	return max(u.count*fullLoad/max(1, limits.MaxRequests), u.bytes*fullLoad/max(1, limits.recordShare()))
}
