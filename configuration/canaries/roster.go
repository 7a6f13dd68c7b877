package canaries

import (
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// roster has the reports of the store by service. Only one goroutine at a time may use it.
type roster struct {
	keepsEnded bool // until take has returned them. Only then does it fill touched

	feed     feed
	services map[Service]*team
	byKey    map[string]Service // of reports and records
	records  map[string]int     // how many each principal has
	touched  map[Service]bool   // whose teams have changed since takeTouched
}

// team is one service in the roster.
type team struct {
	members   map[string]*member // by key
	unhealthy int                // how many of them run, and are not healthy
	hasRecord bool
	changed   uint64 // no report or record was written after this revision
}

// catchUp also passes each change to observe. It returns false if it has read all reports again instead.
func (r *roster) catchUp(s *fsm.State, recent Recent, observe func(fsm.Change)) bool {
	note := func(change fsm.Change) {
		observe(change)
		if strings.HasPrefix(change.Key, wire.RolloutPrefix) {
			r.note(s, change.Key, s.Entry(change.Key))
		}
	}
	if r.feed.advance(s, recent, note) && r.services != nil {
		return true
	}
	r.services, r.byKey, r.records, r.touched = map[Service]*team{}, map[string]Service{}, nil, nil
	r.read(s, wire.RolloutPrefix)
	return false
}

func (r *roster) touch(service Service) {
	if r.keepsEnded {
		r.touched[service] = true
	}
}

func (r *roster) takeTouched() map[Service]bool {
	touched := r.touched
	r.touched = map[Service]bool{}
	return touched
}

func (r *roster) read(s *fsm.State, prefix string) {
	if r.records == nil {
		r.records, r.touched = map[string]int{}, map[Service]bool{}
	}
	for e := range s.ScanEntries(prefix, "") {
		r.note(s, e.Key, e)
	}
}

// note takes the entry of a key, which may be nil.
func (r *roster) note(s *fsm.State, key string, e *fsm.Entry) {
	if service, isKnown := r.byKey[key]; isKnown {
		r.drop(service, key).changed = s.Revision()
	}
	var t *team
	if m, service, isMember := readMember(s, e); isMember && (r.keepsEnded || !m.hasEnded) {
		key = strings.Clone(key)
		t, r.byKey[key] = r.teamOf(service), service
		t.members[key] = m
		t.count(m, 1)
	} else if fsm.IsCanaryRecord(key) {
		stored := decodeRecord(e)
		if stored == nil {
			return
		}
		t, r.byKey[strings.Clone(key)] = r.teamOf(stored.service()), stored.service()
		t.hasRecord = true
		r.records[stored.Sender]++
	} else {
		return
	}
	t.changed = s.Revision()
}

func (r *roster) teamOf(service Service) *team {
	r.touch(service)
	if r.services[service] == nil {
		r.services[service] = &team{members: map[string]*member{}}
	}
	return r.services[service]
}

// drop forgets a report or a record.
func (r *roster) drop(service Service, key string) *team {
	t := r.services[service]
	if m := t.members[key]; m != nil {
		t.count(m, -1)
		delete(t.members, key)
	} else {
		t.hasRecord = false
		r.records[service.sender]--
		if r.records[service.sender] == 0 {
			delete(r.records, service.sender)
		}
	}
	r.touch(service)
	delete(r.byKey, key)
	if len(t.members) == 0 && !t.hasRecord {
		delete(r.services, service)
	}
	return t
}

func (t *team) count(m *member, n int) {
	if !m.hasEnded && m.State != wire.ConsumerHealthy {
		t.unhealthy += n
	}
}

// take returns the members of a service, and forgets those that have ended, except for the last one that has crashed.
func (r *roster) take(service Service) []*member {
	t := r.services[service]
	if t == nil {
		return nil
	}
	members := slices.Collect(maps.Values(t.members))
	lastCrash := lastCrashOf(members)
	for key, m := range t.members {
		isKeptCrash := t.hasRecord && m.written == lastCrash
		if m.hasEnded && !isKeptCrash {
			r.drop(service, key)
		}
	}
	return members
}

// runningMembers returns those of a service. With onlyIfUnhealthy, it returns none if all are healthy, which takes
// constant time.
func (x *Index) runningMembers(s *fsm.State, service Service, onlyIfUnhealthy bool) []*member {
	x.rosterMu.Lock()
	defer x.rosterMu.Unlock()
	x.roster.catchUp(s, x.Recent, func(fsm.Change) {})
	if t := x.roster.services[service]; t == nil || onlyIfUnhealthy && t.unhealthy == 0 {
		return nil
	}
	return x.roster.take(service)
}
