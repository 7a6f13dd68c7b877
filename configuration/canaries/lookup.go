package canaries

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
)

const (
	// standInFor is how long a stand-in serves. No event says when its failure ends, so polls ask again then.
	standInFor = time.Second
	// backlogFor limits how long a backlog misses that a retention has dropped some values.
	backlogFor = 10 * time.Second
	// lateReportWithin is how long a consumer needs for its report after a restore. Clients pause up to 18 s.
	lateReportWithin = 20 * time.Second
)

// lookup has what a node has last read about a service.
type lookup struct {
	key string // of the record

	mu       sync.Mutex // guards the fields below, and is held while they are read from a state
	revision uint64     // of the stored record
	stored   *record
	sources  sources
	shared   *holds

	standIn      *record
	standInUntil time.Time
}

// sources names all that a backlog depends on.
type sources struct {
	record          *record
	layers, control uint64
	period          int64
}

func (x *Index) lookupOf(s *fsm.State, service Service) *lookup {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.catchUp(s)
	if x.lookups[service] == nil {
		x.lookups[service] = &lookup{key: service.RecordKey()}
	}
	return x.lookups[service]
}

// read returns the stored record, or nil. Requests share it.
func (l *lookup) read(s *fsm.State) *record {
	e := s.Entry(l.key)
	if e == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.Now.Revision < l.revision {
		return readRecord(s, e)
	}
	if e.Now.Revision > l.revision {
		l.revision, l.stored = e.Now.Revision, readRecord(s, e)
	}
	return l.stored
}

// holdsOf returns nil if the record has all writes, which takes constant time.
func (x *Index) holdsOf(s *fsm.State, l *lookup, r *record) *holds {
	now := sources{record: r, period: s.ClockMs() / backlogFor.Milliseconds()}
	complete := r.Released.complete()
	now.layers, now.control = x.stamps(s, r.Layers, max(complete, history.LastRestore(s)))
	switch {
	case max(now.layers, history.LastRestore(s)) <= complete:
		return nil
	case max(now.layers, now.control) > s.Revision(): // the request has read its state before the last write
		return &holds{backlog: x.readBacklog(s, r)}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared == nil || l.sources != now {
		l.sources, l.shared = now, &holds{backlog: x.readBacklog(s, r)}
	}
	return l.shared
}

// standInOf returns what serves in the place of a record that isn't there, or nil if nobody has to wait. It keeps
// instances on the values that work, while one of their service is not healthy with newer ones. It names no canary,
// because no time limit could replace one that never begins.
func (x *Index) standInOf(s *fsm.State, l *lookup, service Service, c Caller, own *member) *record {
	// The first record follows a report within moments, and a write in between must not miss its canary.
	isDue := own != nil && own.created == own.written && c.Now.Sub(time.UnixMilli(own.writtenMs)).Abs() < standInFor
	if own == nil && c.Life == Starts {
		r := &record{Sender: service.sender, Layers: service.Layers(), Released: upTo(s.Revision())}
		x.inheritFailures(s, service, r, c.Now)
		if r.hasFailure() {
			return r
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.standIn != nil && c.Now.Before(l.standInUntil) {
		return l.standIn
	}
	l.standIn, l.standInUntil = nil, c.Now.Add(standInFor)
	members := x.runningMembers(s, service, !isDue)
	if len(members) == 0 || refusesReports(s, service.reports()+members[0].id) { // an old report would take them back
		return nil
	}
	r := x.firstRecord(s, service, members, c.Now)
	n := &round{backlog: x.readBacklog(s, r), index: x, s: s, members: members}
	if n.isEmpty() {
		return nil
	}
	n.release((*member).canTry)
	for _, m := range members {
		writes := n.unreleased(s, m.present())
		if m.canTry() && !m.isHealthy() && len(writes) > 0 && !m.failedBefore(n.oldest()) {
			t := trial{Report: m.id, Values: m.present()}
			n.fail(&t, true, false)
			t.Values = everything // the next write may be its correction
			r.Trials = append(r.Trials, t)
		}
	}
	if len(r.Trials) > 0 || isDue {
		l.standIn = r
	}
	return l.standIn
}

// oldest returns the oldest write that the record lacks. The backlog must not be empty.
func (b *backlog) oldest() uint64 {
	if b.awaitsRestore() {
		return b.restore
	}
	oldest := uint64(fsm.MaxNumber)
	for _, k := range b.keys {
		oldest = min(oldest, k.writes[len(k.writes)-1])
	}
	return oldest
}

// arrivals remembers when running consumers have first asked a node after a restore.
type arrivals struct {
	mu      sync.Mutex // guards the fields below
	restore uint64
	first   map[uint64]time.Time
}

var arrivalSeed = maphash.MakeSeed()

// waitsUntil returns until when a consumer waits for the first record of its service. Beyond a limit, none waits.
func (a *arrivals) waitsUntil(restore uint64, key string, now time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	if restore > a.restore {
		a.restore, a.first = restore, map[uint64]time.Time{}
	}
	id := maphash.String(arrivalSeed, key)
	if _, isKnown := a.first[id]; !isKnown && len(a.first) < 2*maxIndexed {
		a.first[id] = now
	}
	return a.first[id].Add(lateReportWithin)
}
