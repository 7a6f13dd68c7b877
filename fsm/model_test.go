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
	bare    bool          // the command at hand only fits if its keys give up their earlier values
	records []*fsm.Record // oldest first
	waiters []*fsm.Waiter // in order of joining
	events  []*fsm.Event

	leaseKeys map[string]*fsm.LeaseKey
	choices   map[string]*fsm.SlotChoice

	caller      string // principal of the command at hand; empty without access control
	ofLeader    bool   // the command at hand is a release by the leader itself
	principals  map[string]*fsm.Principal
	credentials map[string]*fsm.Credential
}

func newModel(s *fsm.State) *model {
	h := s.Header()
	m := &model{
		header:  h,
		entries: map[string]*fsm.Entry{},
		fences:  map[string]*fsm.Fence{},
		marks:   map[string]bool{},
		members: map[string]*fsm.Member{},

		leaseKeys: map[string]*fsm.LeaseKey{},
		choices:   map[string]*fsm.SlotChoice{},

		principals:  map[string]*fsm.Principal{},
		credentials: map[string]*fsm.Credential{},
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
		}
		d.Revision = m.header.Revision
		return d
	}
	m.header.Index, m.wallMs, m.request, m.bare = at.Index, c.Stamp.WallMs, c.Request, false
	if c.Stamp.Term == at.Term {
		m.header.ClockMs = max(m.header.ClockMs, c.Stamp.ClockMs)
	}
	m.passTime(c.Op.Kind() == fsm.KindTick)
	m.forget(c.Op.Kind() == fsm.KindTick)
	d := m.run(c)
	d.Op, d.Resource, d.RequestID = c.Op.Kind(), cmp.Or(d.Resource, scopeOf(c.Op)), c.Request.ID
	if d.Outcome == fsm.OutcomeRefused || d.Outcome == fsm.OutcomeApplied && isEvidence(d.Code) {
		m.ownEvent(d)
	}
	m.bare = false
	m.serveQueues()
	return d
}

// isEvidence reports whether an accepted command with this code is in the evidence log.
func isEvidence(code fsm.Code) bool {
	return slices.Contains([]fsm.Code{fsm.Granted, fsm.Released, fsm.Revoked, fsm.Required, fsm.Sealed}, code)
}

func (m *model) run(c *fsm.Command) fsm.Decision {
	if refusal := m.accessRule(c); refusal != nil {
		return *refusal
	}
	switch op := c.Op.(type) {
	case *fsm.Put:
		return m.write(c, change{put: op, key: op.Key, want: op.If, token: op.Token, sequence: op.Sequence})
	case *fsm.Delete:
		return m.write(c, change{key: op.Key, want: op.If, token: op.Token, sequence: op.Sequence})
	case *fsm.Txn:
		return m.txn(c, op)
	case *fsm.Acquire:
		return m.acquire(c, op)
	case *fsm.Renew:
		return m.renew(c, op)
	case *fsm.Release:
		return m.release(c, op)
	case *fsm.Withdraw:
		return m.withdraw(c, op)
	case *fsm.Revoke:
		return m.revoke(c, op)
	case *fsm.Require:
		return m.require(c, op)
	case *fsm.Touch:
		return m.touch(c, op)
	case *fsm.Report:
		return m.report(c, op)
	case *fsm.Seal:
		return m.seal(c, op)
	case *fsm.ChangeAccess:
		return m.changeAccess(c, op)
	case *fsm.ExpireCredentials:
		m.expireCredentials(op)
	case *fsm.Configure:
		m.header.Settings = op.Settings
	case *fsm.SetMember:
		member := op.Member
		m.members[member.Name] = &member
		m.administrationEvent(op, fsm.Recorded)
	case *fsm.RemoveMember:
		if m.members[op.Name] != nil {
			delete(m.members, op.Name)
			m.administrationEvent(op, fsm.Recorded)
		}
	case *fsm.FoundCluster:
		if m.header.ClusterID == "" {
			m.header.ClusterID = op.ClusterID
		}
	case *fsm.Tick:
		return fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Ticked, Revision: m.header.Revision}
	}
	return fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Recorded, Revision: m.header.Revision}
}

func scopeOf(op fsm.Op) string {
	switch op := op.(type) {
	case *fsm.Put:
		return op.Key
	case *fsm.Delete:
		return op.Key
	case *fsm.Txn:
		return op.Resource
	case *fsm.Acquire:
		return op.Resource
	case *fsm.Renew:
		return op.Resource
	case *fsm.Release:
		return op.Resource
	case *fsm.Withdraw:
		return op.Resource
	case *fsm.Revoke:
		return op.Resource
	case *fsm.Require:
		return op.Resource
	case *fsm.Touch:
		return op.Resource
	case *fsm.Report:
		return op.Resource
	case *fsm.Seal:
		return op.Scope
	case *fsm.ChangeAccess:
		return "_access"
	}
	return ""
}

// due is a lease or, if it has a waiter, a wait whose time is over.
type due struct {
	atMs     int64
	resource string
	waiter   *fsm.Waiter
}

func (d due) request() string {
	if d.waiter == nil {
		return ""
	}
	return d.waiter.RequestID
}

// passTime ends leases and waits whose time is over. It looks for the next one after each, because
// a lease that ends can give a waiter its lock. From level 2 on it ends at most 64, or 1,000 with a tick.
func (m *model) passTime(tick bool) {
	for n := 0; m.header.Level == 1 || n < 64 || tick && n < 1_000; n++ {
		var all []due
		for resource, f := range m.fences {
			if f.Lock != nil && f.Lock.DeadlineMs <= m.header.ClockMs {
				all = append(all, due{f.Lock.DeadlineMs, resource, nil})
			}
		}
		for _, w := range m.waiters {
			if w.DeadlineMs <= m.header.ClockMs {
				all = append(all, due{w.DeadlineMs, w.Resource, w})
			}
		}
		if len(all) == 0 {
			return
		}
		first := slices.MinFunc(all, func(a, b due) int {
			return cmp.Or(cmp.Compare(a.atMs, b.atMs), strings.Compare(a.resource, b.resource), strings.Compare(a.request(), b.request()))
		})
		m.header.Revision++
		if first.waiter == nil {
			m.expire(first.resource)
		} else {
			m.endWait(first.waiter, fsm.WaitOver)
		}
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
	d := fsm.Decision{
		Op: fsm.KindAcquire, Outcome: fsm.OutcomeApplied, Code: code, Resource: w.Resource, Revision: m.header.Revision, Holder: w.Holder,
	}
	if code == fsm.Withdrawn {
		m.ownEvent(d)
	} else {
		m.event(d)
	}
}

// forget drops at most 64 old records, fences and deleted keys, or 10,000 with a tick.
func (m *model) forget(tick bool) {
	most := 64
	if tick {
		most = 10_000
	}
	for range most {
		if len(m.records) == 0 {
			break
		}
		oldest := m.records[0]
		past := oldest.AtMs+m.header.Settings.RequestRetentionMs <= m.header.ClockMs
		if !past && int64(len(m.records)) <= m.header.Settings.MaxRequests && m.recordBytes() <= m.header.Settings.MaxSize/8 {
			break
		}
		m.records = m.records[1:]
		m.header.Horizon = max(m.header.Horizon, oldest.Revision)
	}
	for range most {
		if f := m.forgettable(); f != nil {
			delete(m.fences, f.Resource)
		}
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
			guards = guards || !e.Now.Deleted && covers(f.Resource, key)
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
		if e.Now.Deleted && (oldest == nil || e.DeletedMs < oldest.DeletedMs) {
			oldest = e
		}
	}
	return oldest
}

func (m *model) dropDeleted(e *fsm.Entry) {
	m.header.Compacted = max(m.header.Compacted, e.Now.Revision)
	delete(m.entries, e.Key)
}

// contentBytes returns the size of the store, without deleted keys and request records.
func (m *model) contentBytes() (n int64) {
	for _, e := range m.entries {
		if !e.Now.Deleted {
			n += e.Size()
		}
	}
	for _, f := range m.fences {
		n += f.Size()
	}
	for _, w := range m.waiters {
		n += w.Size()
	}
	for _, key := range m.leaseKeys {
		n += key.Size()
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
		if e.Now.Deleted {
			n += e.Size()
		}
	}
	return n
}

func (m *model) recordBytes() (n int64) {
	for _, r := range m.records {
		n += r.Size()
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
	d.Author, d.Reason = m.request.Author, m.request.Reason
	m.event(d)
}

// numbersUsedUp reports whether revisions or tokens are nearly used up.
func (m *model) numbersUsedUp() bool {
	const left = 2 * (fsm.MaxLocks + fsm.MaxWaitersTotal)
	return max(m.header.Revision, m.header.Token) > fsm.MaxNumber-left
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

func (m *model) record(scope, id string) *fsm.Record {
	for _, r := range m.records {
		if r.Key == scope+"\x00"+id {
			return r
		}
	}
	return nil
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
	m.records = append(m.records, &record)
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

// mayBeForgotten reports whether a request without a record may have had one.
func (m *model) mayBeForgotten(r fsm.Request) bool {
	return r.ID != "" && r.HasBase && r.Base < m.header.Horizon
}

func (m *model) expired() fsm.Decision {
	d := m.refuse(fsm.RequestExpired)
	d.Horizon = m.header.Horizon
	return d
}

// replayRecord returns the answer to a resend of a recorded request.
func (m *model) replayRecord(r *fsm.Record) fsm.Decision {
	d := fsm.Decision{
		Outcome: fsm.OutcomeReplayed, Code: codes[r.Op], Revision: r.Revision,
		Version: r.Version, Created: r.Created, Token: r.Token,
	}
	if more := r.More; more != nil {
		d.Holder, d.Versions = more.Holder, more.Versions
		d.Key, d.Current, d.FailedOp = more.Key, more.Current, more.FailedOp
	}
	switch r.Verdict {
	case fsm.VerdictRevisionMismatch:
		d.Code = fsm.RevisionMismatch
	case fsm.VerdictKeyNotFound:
		d.Code = fsm.KeyNotFound
	case fsm.VerdictSealed:
		d.Code = fsm.Sealed
	case fsm.VerdictSealedLate:
		d.Code, d.Horizon = fsm.Sealed, r.Revision
	}
	return d
}

var codes = map[fsm.Kind]fsm.Code{
	fsm.KindPut: fsm.Written, fsm.KindDelete: fsm.Deleted, fsm.KindTxn: fsm.Committed, fsm.KindAcquire: fsm.Granted,
	fsm.KindRelease: fsm.Released, fsm.KindRevoke: fsm.Revoked, fsm.KindRequire: fsm.Required,
	fsm.KindSeal: fsm.Sealed, fsm.KindTouch: fsm.Touched, fsm.KindReport: fsm.Reported,
	fsm.KindChangeAccess: fsm.AccessChanged,
}
