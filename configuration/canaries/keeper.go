package canaries

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// watchInterval is how often time alone may change a record with a trial.
	watchInterval = time.Second
	// retryInterval follows a record that can't be stored.
	retryInterval = 10 * time.Second
	// keepIdleFor is how long a record outlives the last report of its service, unless a failed write is yet to be replaced.
	keepIdleFor = 24 * time.Hour
	// MaxRecords limits the records of one principal, because any order of layers is another service.
	MaxRecords = 10_000
)

// Keeper makes the leader's decisions. It remembers nothing that the next leader would need. Only one goroutine may
// use it.
type Keeper struct {
	Index *Index
	Since time.Time // of the leader's election

	roster roster
	seen   map[Service]*attention
	agenda agenda
}

// attention says when a service must be looked at again.
type attention struct {
	layers   []string
	after    uint64    // all writes up to this revision are released
	revision uint64    // of the state of the last look
	dueAt    time.Time // even if nothing changes
	problem  error     // why its record can't be stored; nil if nothing is known

	// hasFailure says that the last plan had a failure, and that a record was stored. That record holds the failed write
	// back, even if it is too old to know of the failure.
	hasFailure bool
}

// Writer is a principal in whose name the leader can write a record below level 8.
type Writer struct {
	Principal string
	Issued    int64 // it passes like a certificate from this time
	IsPerson  bool  // who has signed in, so that it can't
}

func writerOf(v *fsm.Value) Writer { return Writer{v.Author, v.WallMs, v.Person != ""} }

// Update is the next value of a record.
type Update struct {
	fsm.KeptRecord
	Service Service
	Writer  Writer
}

var (
	errReportsRefused = errors.New("a quota refuses the reports of its consumers")
	errTooManyRecords = errors.New("its principal has too many services")
	errTooLarge       = errors.New("it would be too large")
)

// Plan returns the records that must change. Store them before the next call, and call Refused for those that the
// store refuses.
func (k *Keeper) Plan(s *fsm.State, now time.Time) (updates []Update) {
	var due []Service
	for service := range k.candidates(s, now) {
		t, a := k.roster.services[service], k.seen[service]
		if t == nil {
			delete(k.seen, service)
			continue
		}
		if a == nil {
			a = &attention{layers: service.Layers(), after: s.Revision()}
			k.seen[service] = a
			k.agenda.add(service, a)
		}
		if k.isDue(s, a, t, now) {
			due = append(due, service)
		} else {
			k.agenda.update(a)
		}
	}
	added := map[string]int{} // records, by principal
	for _, service := range due {
		if u, isNeeded := k.plan(s, service, k.roster.take(service), added, now); isNeeded {
			updates = append(updates, u)
		}
		k.agenda.update(k.seen[service])
	}
	if len(k.seen) == 0 { // the leader needs to watch no folder
		k.agenda = newAgenda()
	}
	return updates
}

// candidates returns at least the services that are due, and those that have come or gone.
func (k *Keeper) candidates(s *fsm.State, now time.Time) map[Service]bool {
	if k.seen == nil {
		k.seen, k.roster.keepsEnded = map[Service]*attention{}, true
	}
	hasAllChanges := k.roster.catchUp(s, k.Index.Recent, k.agenda.note)
	services := k.roster.takeTouched()
	if hasAllChanges && !k.agenda.concernsAll && now.Before(k.agenda.dueAt) {
		k.agenda.takeWritten(services)
		return services
	}
	k.agenda = newAgenda()
	for service, a := range k.seen {
		if services[service] = true; k.roster.services[service] != nil {
			k.agenda.add(service, a)
		}
	}
	return services
}

func (k *Keeper) isDue(s *fsm.State, a *attention, t *team, now time.Time) bool {
	switch {
	case a.problem != nil:
		return !now.Before(a.dueAt)
	case t.changed > a.revision, !now.Before(a.dueAt):
		return true
	}
	ofLayers, control := k.Index.stamps(s, a.layers, a.after)
	return max(ofLayers, control) > a.revision
}

// plan looks at one service.
func (k *Keeper) plan(s *fsm.State, service Service, members []*member, added map[string]int, now time.Time) (Update, bool) {
	a, u := k.seen[service], Update{Service: service, KeptRecord: fsm.KeptRecord{Key: service.RecordKey()}}
	e := history.LiveEntry(s, u.Key)
	if e != nil {
		u.If, u.Writer = e.Now.Revision, writerOf(e.Now)
	}
	var reporter *member
	for _, m := range members {
		if !m.hasEnded && (reporter == nil || m.written > reporter.written) {
			reporter, u.Writer = m, m.writer
		}
	}
	a.revision = s.Revision()
	if a.problem != nil && a.mustDelete(u) {
		a.dueAt = now.Add(retryInterval)
		return u, true
	}
	a.problem, a.hasFailure, a.dueAt = nil, false, now.Add(time.Hour)

	r := readRecord(s, e)
	switch {
	case r != nil:
	case reporter == nil:
		return u, u.If != 0
	case u.If == 0 && k.roster.records[service.sender]+added[service.sender] >= MaxRecords:
		a.refuse(errTooManyRecords, now)
		return u, false
	default:
		r = k.Index.firstRecord(s, service, members, now)
		added[service.sender]++
	}
	k.Index.advance(s, r, withCanaries(s, r, members), clock{now, k.Since})
	if r.isShutDown(now) && !k.Index.readBacklog(s, r).hasFailedValue(s) {
		return u, true
	}
	a.hasFailure = u.If != 0 && r.hasFailure()
	a.after = max(r.Released.complete(), history.LastRestore(s))
	isOnTrial := len(r.Trials) > 0 && r.IdleMs == 0
	if isOnTrial || r.HasFleet {
		a.dueAt = now.Add(watchInterval)
	}
	value, needsReports := r.encode(), len(r.Trials) > 0 || u.If == 0
	switch {
	case reporter != nil && needsReports && refusesReports(s, service.reports()+reporter.id):
		a.refuse(errReportsRefused, now) // no canary could say that it has passed
	case len(value) > fsm.MaxKeptRecordBytes:
		a.refuse(errTooLarge, now)
	default:
		u.Value = value
		return u, u.If == 0 || !bytes.Equal(value, e.Now.Data)
	}
	return u, a.mustDelete(u)
}

// mustDelete reports whether a record has to go because it can't be updated. Nodes would otherwise keep waiting for it.
// One with a failure stays, because that wait is better than the failed write on all instances.
func (a *attention) mustDelete(u Update) bool { return u.If != 0 && !a.hasFailure }

// withCanaries adds the last reports of the canaries that have ended.
func withCanaries(s *fsm.State, r *record, members []*member) []*member {
	for _, t := range r.Trials {
		if slices.ContainsFunc(members, func(m *member) bool { return m.id == t.Report }) {
			continue
		}
		if m, service, ok := readMember(s, s.Entry(r.service().reports()+t.Report)); ok && service == r.service() {
			members = append(members, m)
		}
	}
	return members
}

func (a *attention) refuse(why error, now time.Time) {
	a.problem, a.dueAt = why, now.Add(retryInterval)
}

// Refused notes that an update can't be stored. The next Plan deletes the old record, unless a write has failed. A
// later one tries again.
func (k *Keeper) Refused(u Update, why error, now time.Time) {
	a := k.seen[u.Service]
	a.refuse(why, now)
	if u.Value != nil && a.mustDelete(u) {
		a.dueAt = now
	}
	k.agenda.update(a)
}

// Repeat makes the next Plan look at some services again, because their updates may be lost.
func (k *Keeper) Repeat(updates []Update, now time.Time) {
	for _, u := range updates {
		a := k.seen[u.Service]
		a.dueAt = now
		k.agenda.update(a)
	}
}

// Command returns what stores some updates. Below level 8, that is one write in the name of the service's principal,
// and needs a request ID.
func Command(level uint64, requestID string, updates []Update) *fsm.Command {
	if level >= fsm.Level8 {
		op := new(fsm.KeepRecords)
		for _, u := range updates {
			op.Records = append(op.Records, u.KeptRecord)
		}
		return fsm.NewCommand(fsm.Request{}, op)
	}
	u := updates[0]
	request := fsm.Request{ID: requestID, Author: u.Writer.Principal, Issued: u.Writer.Issued}
	unchanged := fsm.Condition{Revision: u.If, Absent: u.If == 0}
	if u.Value == nil {
		return fsm.NewCommand(request, &fsm.Delete{Key: u.Key, If: unchanged})
	}
	return fsm.NewCommand(request, &fsm.Put{Key: u.Key, Value: u.Value, ContentType: wire.TypeJSON, If: unchanged})
}

// Problem returns a service whose record can't be stored, why, and how many such services there are. It prefers one
// whose writes wait for that reason.
func (k *Keeper) Problem() (worst Service, count int, why error) {
	if !k.agenda.hasProblem {
		return worst, 0, nil
	}
	var found *attention
	for service, a := range k.seen {
		if a.problem == nil {
			continue
		}
		count++
		if found == nil || cmp.Or(compareBools(found.hasFailure, a.hasFailure), strings.Compare(service.layers, worst.layers)) < 0 {
			worst, found = service, a
		}
	}
	switch {
	case found == nil:
		return worst, 0, nil
	case found.hasFailure:
		return worst, count, fmt.Errorf("%w. A write has failed there, so later writes wait", found.problem)
	}
	return worst, count, found.problem
}

// DueAt returns when Plan may have work although no key has changed. It is zero without any service.
func (k *Keeper) DueAt() time.Time { return k.agenda.dueAt }

// Folders returns the prefixes under which a write may give Plan work, apart from wire.RolloutPrefix.
func (k *Keeper) Folders() []string { return slices.Clone(k.agenda.folders) }
