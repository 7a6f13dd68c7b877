package fsm_test

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// model is a second implementation of DESIGN.md. It is as simple as possible: maps and slices that
// change in place, and loops over everything. It shares types and sizes with the package, but no
// rules. So a mistake goes unnoticed only if it was made twice.
type model struct {
	header  fsm.Header
	wallMs  int64 // of the command at hand
	request fsm.Request
	entries map[string]*fsm.Entry
	fences  map[string]*fsm.Fence
	marks   map[string]bool // required resources
	members map[string]*fsm.Member
	bare    map[string]bool // keys that must give up their earlier values, so that the write at hand fits
	spare   map[string]bool // the keys that are bare for a quota, and whether they keep one value
	waiters []*fsm.Waiter   // in order of joining
	events  []*fsm.Event

	remembered
	pastRequests map[uint64]remembered // by index, for restores

	leaseKeys map[string]*fsm.LeaseKey
	choices   map[string]*fsm.SlotChoice
	absences  map[string]*fsm.Absence
	lifetimes map[string]*fsm.Lifetime
	quiet     bool // the command at hand leaves no event, because it is about a key with a TTL

	policies    map[string]*fsm.Policy          // without what they count
	retained    map[string][]*fsm.RetainedValue // oldest first
	forgettings map[string]fsm.Forgetting
	leasedGone  map[string]fsm.Forgetting // the forgettings of leased keys
	erasedIndex uint64
	sweeps      []fsm.Sweep
	cleaned     bool // an earlier renewal of the entry at hand has cleaned up
	parts       []*fsm.Part
	journal     journal
	journals    map[uint64]journal // by index, for restores

	caller      string // principal of the command at hand; empty without access control
	ofLeader    bool   // the command at hand is a release by the leader itself
	principals  map[string]*fsm.Principal
	credentials map[string]*fsm.Credential
	issuers     map[string]*fsm.Issuer
	logins      map[string]*fsm.Login
	people      map[string]*fsm.Person
	needs       []fsm.Need // of the command at hand
	uses        map[string]*fsm.Use
}

func newModel(s *fsm.State) *model {
	h := s.Header()
	m := &model{
		header:  h,
		entries: map[string]*fsm.Entry{},
		fences:  map[string]*fsm.Fence{},
		marks:   map[string]bool{},
		members: map[string]*fsm.Member{},

		pastRequests: map[uint64]remembered{},

		leaseKeys: map[string]*fsm.LeaseKey{},
		choices:   map[string]*fsm.SlotChoice{},
		absences:  map[string]*fsm.Absence{},
		lifetimes: map[string]*fsm.Lifetime{},

		policies:    map[string]*fsm.Policy{},
		retained:    map[string][]*fsm.RetainedValue{},
		forgettings: map[string]fsm.Forgetting{},
		leasedGone:  map[string]fsm.Forgetting{},
		journals:    map[uint64]journal{},

		principals:  map[string]*fsm.Principal{},
		credentials: map[string]*fsm.Credential{},
		issuers:     map[string]*fsm.Issuer{},
		logins:      map[string]*fsm.Login{},
		people:      map[string]*fsm.Person{},
		uses:        map[string]*fsm.Use{},
	}
	for p := range s.Principals() {
		m.principals[p.Name] = p
	}
	for c := range s.Credentials() {
		m.credentials[c.ID] = c
	}
	return m
}

func (m *model) apply(at fsm.Position, c *fsm.Command) fsm.Decision {
	if all := singly(c); all != nil {
		d := fsm.Decision{Op: fsm.KindRenewals, Outcome: fsm.OutcomeApplied, Code: fsm.Renewed}
		for _, one := range all {
			d.Each = append(d.Each, m.apply(at, one))
			m.cleaned = m.header.Level >= fsm.Level3
		}
		m.cleaned = false
		d.Revision = m.header.Revision
		return d
	}
	m.spare = map[string]bool{}
	m.header.Index, m.wallMs, m.request, m.bare = at.Index, c.Stamp.WallMs, c.Request, map[string]bool{}
	if c.Stamp.Term == at.Term {
		m.header.ClockMs = max(m.header.ClockMs, c.Stamp.ClockMs)
	}
	if n := len(m.parts); n > 0 && m.parts[n-1].AtMs+600_000 <= m.header.ClockMs {
		m.parts = nil
	}
	if c.Op.Kind() != fsm.KindAdvanceTokens { // a waiter would get one of the old tokens
		m.passTime(c.Op.Kind() == fsm.KindTick)
	}
	if !m.cleaned {
		m.forget(m.mostForgotten(c.Op))
	}
	m.quiet = false
	d := m.run(c)
	d.Op, d.Resource, d.RequestID = c.Op.Kind(), cmp.Or(d.Resource, scopeOf(c.Op)), c.Request.ID
	isRefusal := d.Outcome == fsm.OutcomeRefused && d.Op != fsm.KindKeepRecords
	if isRefusal || d.Outcome == fsm.OutcomeApplied && isEvidence[d.Code] && !m.quiet {
		m.ownEvent(d)
	}
	m.serveQueues()
	if m.header.Level < fsm.Level3 {
		m.journal.oldRules = m.header.Revision
	}
	m.journals[at.Index] = m.journal
	m.pastRequests[at.Index] = m.remembered
	d.PromisedUntilMs = m.promisedUntil(c, d)
	return d
}

func (m *model) run(c *fsm.Command) fsm.Decision {
	if refusal := m.accessRule(c); refusal != nil {
		return *refusal
	}
	return factsOf(c.Op).rule(m, c, c.Op)
}

// applied returns a success that has nothing more to say.
func (m *model) applied(code fsm.Code) fsm.Decision {
	return fsm.Decision{Outcome: fsm.OutcomeApplied, Code: code, Revision: m.header.Revision}
}

// due is a lease, a lifetime, a wait or an absence, with the time at which it ends.
type due struct {
	atMs int64
	name string // orders those of the same time
	end  func()
}

func (m *model) deadlines() (all []due) {
	for resource, f := range m.fences {
		if f.Lock != nil {
			all = append(all, due{f.Lock.DeadlineMs, resource, func() { m.header.Revision++; m.expire(resource) }})
		}
	}
	for _, w := range m.waiters {
		all = append(all, due{w.DeadlineMs, nameOf(w.Resource, w.RequestID), func() { m.header.Revision++; m.endWait(w, fsm.WaitOver) }})
	}
	for key, l := range m.lifetimes {
		all = append(all, due{l.DeadlineMs, nameOf(key, ""), func() { m.expireLifetime(l) }})
	}
	for name, a := range m.absences {
		all = append(all, due{a.UntilMs, nameOf(name, "absent"), func() { m.giveUp(a) }})
	}
	slices.SortFunc(all, func(a, b due) int { return cmp.Or(cmp.Compare(a.atMs, b.atMs), strings.Compare(a.name, b.name)) })
	return all
}

// passTime ends what is due. It looks for the next one after each, because a lease that ends can give a
// waiter its lock. From level 2 on it ends at most 64, or 1,000 with a tick.
func (m *model) passTime(tick bool) {
	for n := 0; m.header.Level == 1 || n < 64 || tick && n < 1_000; n++ {
		all := m.deadlines()
		if len(all) == 0 || all[0].atMs > m.header.ClockMs {
			return
		}
		all[0].end()
		m.serveQueues()
	}
}

func (m *model) expire(resource string) {
	f := m.fences[resource]
	lock := f.Lock
	m.unlock(f, 24*time.Hour)
	m.event(fsm.Decision{
		Op: fsm.KindAcquire, Outcome: fsm.OutcomeApplied, Code: fsm.Expired, Resource: resource,
		Revision: m.header.Revision, Holder: lock.Holder, Token: lock.Token,
	})
}

// endWait removes w from the queue. The caller has already taken a revision for that.
func (m *model) endWait(w *fsm.Waiter, code fsm.Code) {
	m.waiters = slices.DeleteFunc(m.waiters, func(one *fsm.Waiter) bool { return one == w })
	delete(m.leaseKeys, nameOf(w.Resource, w.RequestID))
	delete(m.choices, nameOf(w.Resource, w.RequestID))
	delete(m.absences, nameOf(w.Resource, w.RequestID))
	d := fsm.Decision{
		Op: fsm.KindAcquire, Outcome: fsm.OutcomeApplied, Code: code, Resource: w.Resource, Revision: m.header.Revision, Holder: w.Holder,
	}
	if code == fsm.Withdrawn {
		m.ownEvent(d)
	} else {
		m.event(d)
	}
}

func (m *model) mostForgotten(op fsm.Op) int {
	if op.Kind() == fsm.KindTick && m.header.Level < fsm.Level3 {
		return 10_000
	}
	return 64
}

// forget drops at most so many old records, fences, retained values and deleted keys.
func (m *model) forget(most int) {
	m.forgetRecords(most)
	for range most {
		if f := m.forgettable(); f != nil {
			delete(m.fences, f.Resource)
		}
	}
	for n := 0; n < most && m.expireRetained(); n++ {
	}
	for range most {
		if e := m.oldestDeleted(); e != nil && e.DeletedMs+(24*time.Hour).Milliseconds() <= m.header.ClockMs {
			m.dropDeleted(e)
		}
	}
}

// forgettable returns the next fence that rule 4 of fences forgets, or nil.
func (m *model) forgettable() (found *fsm.Fence) {
	for _, f := range sorted(m.fences) {
		if f.Lock != nil || f.KeptUntilMs > m.header.ClockMs || found != nil && found.KeptUntilMs <= f.KeptUntilMs {
			continue
		}
		guards := false
		for key, e := range m.entries {
			guards = guards || !e.Now.Deleted && covers(f.Resource, key) && m.lifetimes[f.Resource] == nil
		}
		for key, l := range m.lifetimes {
			guards = guards || covers(f.Resource, key) && (key != f.Resource || l.Token < f.Issued)
		}
		for other := range m.fences {
			guards = guards || other != f.Resource && covers(f.Resource, other)
		}
		if !guards {
			found = f
		}
	}
	return found
}

func (m *model) oldestDeleted() (oldest *fsm.Entry) {
	for _, e := range sorted(m.entries) {
		if e.Now.Deleted && e.DeletedMs != retainedMs && (oldest == nil || e.DeletedMs < oldest.DeletedMs) {
			oldest = e
		}
	}
	return oldest
}

func (m *model) dropDeleted(e *fsm.Entry) {
	if m.header.Level >= fsm.Level2 {
		m.noteForgotten(e)
	}
	m.header.Compacted = max(m.header.Compacted, e.Now.Revision)
	delete(m.entries, e.Key)
}

// contentBytes returns the size of the store, without deleted keys and request records.
func (m *model) contentBytes() (n int64) {
	used := m.usage("")
	n = used.Bytes + used.SpareBytes
	for _, f := range m.fences {
		n += f.Size()
	}
	for _, w := range m.waiters {
		n += w.Size()
	}
	for _, key := range m.leaseKeys {
		n += key.Size()
	}
	for _, l := range m.lifetimes {
		n += l.Size()
	}
	for _, choice := range m.choices {
		n += choice.Size()
	}
	for resource := range m.marks {
		n += fsm.RequiredSize(resource)
	}
	return n
}

func (m *model) deletedBytes() (n int64) {
	for _, e := range m.entries {
		if e.Now.Deleted && e.DeletedMs != retainedMs {
			n += e.Size()
		}
	}
	return n
}

// event adds something that the command did not ask for.
func (m *model) event(d fsm.Decision) {
	if m.header.EventSeq == fsm.MaxNumber {
		return
	}
	d.LeaseID = ""
	if d.Op == fsm.KindAcquire || m.ofAcquire(d.Resource, d.RequestID) {
		d.RequestID = ""
	}
	m.header.EventSeq++
	m.events = append(m.events, &fsm.Event{Seq: m.header.EventSeq, Index: m.header.Index, Decision: &d})
}

// ofAcquire reports whether this is the request ID of an acquire.
func (m *model) ofAcquire(resource, id string) bool {
	r := m.record(resource, id)
	return r != nil && r.Op == fsm.KindAcquire || m.holds(resource, id) || m.waiting(resource, id) != nil
}

// holds reports whether the acquire with this request ID holds the lock.
func (m *model) holds(resource, id string) bool { return m.lockOf(resource, id) != nil }

// ownEvent adds what the command asked for.
func (m *model) ownEvent(d fsm.Decision) {
	d.Author, d.Person = m.authorOf(m.request.Author, m.needs...)
	d.Reason, d.Repeated = m.request.Reason, false
	m.event(d)
}

// numbersUsedUp reports whether revisions or tokens are nearly used up.
func (m *model) numbersUsedUp() bool {
	const left = 2 * (fsm.MaxLocks + fsm.MaxWaitersTotal)
	return max(m.header.Revision+2*uint64(len(m.lifetimes)), m.header.Token) > fsm.MaxNumber-left
}

func (m *model) refuseLimit(bound int64) fsm.Decision {
	d := m.refuse(fsm.LimitExceeded)
	d.Bound = bound
	return d
}

// refuse returns a refusal that is not recorded.
func (m *model) refuse(code fsm.Code) fsm.Decision {
	return fsm.Decision{Outcome: fsm.OutcomeRefused, Code: code, Revision: m.header.Revision}
}

// refuseKnown refuses a request because of its record.
func (m *model) refuseKnown(r *fsm.Record, code fsm.Code) fsm.Decision {
	d := m.refuse(code)
	if r != nil && r.Verdict == fsm.VerdictSealedLate {
		d.Horizon = r.Revision
	}
	return d
}

// recordVerdict records how a request ended, at the newest revision.
func (m *model) recordVerdict(op fsm.Op, r fsm.Request, record fsm.Record) {
	if r.ID == "" {
		return
	}
	record.Key = scopeOf(op) + "\x00" + r.ID
	record.Op = op.Kind()
	record.Fingerprint = r.Fingerprint
	record.Principal = cmp.Or(record.Principal, m.caller)
	record.Revision = m.header.Revision
	record.AtMs = m.header.ClockMs
	m.keepRecord(record)
}

// requestRule looks for a record of the request. It returns the record, or why the request is
// refused.
func (m *model) requestRule(c *fsm.Command) (*fsm.Record, fsm.Code) {
	op, r := c.Op, c.Request
	record := m.record(scopeOf(op), r.ID)
	w := m.waiting(scopeOf(op), r.ID)
	switch {
	case r.ID == "":
		return nil, ""
	case record == nil && w != nil && !m.isResend(c, w.Fingerprint), record == nil && m.holds(scopeOf(op), r.ID):
		return nil, fsm.RequestMismatch
	case record == nil:
		return nil, ""
	case record.Verdict == fsm.VerdictSealed, record.Verdict == fsm.VerdictSealedLate:
		return record, fsm.RequestSealed
	case !m.isResend(c, record.Fingerprint):
		return record, fsm.RequestMismatch
	}
	return record, ""
}

func (m *model) expired() fsm.Decision {
	d := m.refuse(fsm.RequestExpired)
	d.Horizon = m.header.Horizon
	return d
}

// replayRecord returns the answer to a resend of a recorded request.
func (m *model) replayRecord(r *fsm.Record) fsm.Decision {
	d := fsm.Decision{
		Outcome: fsm.OutcomeReplayed, Code: operations[r.Op].code, Revision: r.Revision,
		Version: r.Version, Created: r.Created, Token: r.Token,
	}
	if more := r.More; more != nil {
		d.Holder, d.Versions = more.Holder, more.Versions
		d.Key, d.Current, d.FailedOp = more.Key, more.Current, more.FailedOp
	}
	switch r.Verdict {
	case fsm.VerdictRevisionMismatch:
		d.Code, d.Repeated = fsm.RevisionMismatch, true
	case fsm.VerdictKeyNotFound:
		d.Code, d.Repeated = fsm.KeyNotFound, true
	case fsm.VerdictSealed:
		d.Code = fsm.Sealed
	case fsm.VerdictSealedLate:
		d.Code, d.Horizon = fsm.Sealed, r.Revision
	}
	return d
}
