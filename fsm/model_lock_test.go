package fsm_test

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

func overlaps(a, b string) bool { return covers(a, b) || covers(b, a) }

// blocks reports whether w could get a lock that overlaps resource. Below level 3, a waiter for a slot counts
// as one for the whole prefix.
func (m *model) blocks(w *fsm.Waiter, resource string) bool {
	choice := m.choices[nameOf(w.Resource, w.RequestID)]
	if m.header.Level < fsm.Level3 {
		choice = nil
	}
	return slices.ContainsFunc(wantedBy(w.Resource, choice), func(one string) bool { return overlaps(one, resource) })
}

// heldBy returns the first lock that blocks resource, or nil.
func (m *model) heldBy(resource string) *fsm.Fence {
	for _, one := range slices.Sorted(maps.Keys(m.fences)) {
		if m.fences[one].Lock != nil && overlaps(one, resource) {
			return m.fences[one]
		}
	}
	return nil
}

func (m *model) waiting(resource, id string) *fsm.Waiter {
	for _, w := range m.waiters {
		if w.Resource == resource && w.RequestID == id {
			return w
		}
	}
	return nil
}

// isOvertaking reports whether somebody who joined before w could get an overlapping lock.
func (m *model) isOvertaking(w *fsm.Waiter) bool {
	return slices.ContainsFunc(m.waiters, func(one *fsm.Waiter) bool {
		return one.Order < w.Order && m.blocks(one, w.Resource)
	})
}

// ahead returns the number of waiters before w in the queue of its resource.
func (m *model) ahead(w *fsm.Waiter) int64 {
	var n int64
	for _, one := range m.waiters {
		if one.Order < w.Order && one.Resource == w.Resource {
			n++
		}
	}
	return n
}

// serveQueues gives locks to waiters, in the order in which they joined. Each needs that no
// overlapping lock is held, and that nobody who joined earlier waits for an overlapping resource. A
// waiter who may not have the lock any more leaves, and so does one whose lock would exceed a limit.
func (m *model) serveQueues() {
	for i := 0; i < len(m.waiters); i++ {
		w := m.waiters[i]
		name := nameOf(w.Resource, w.RequestID)
		resource := m.freeFor(w.Resource, m.choices[name], w.Order)
		if resource == "" {
			continue
		}
		i--
		if !m.mayLock(w) || m.lockLimits(w, 0, false, nil) != nil || m.valueRule(m.leaseKeys[name], w, resource) != nil {
			m.header.Revision++
			m.endWait(w, fsm.WaitOver)
			continue
		}
		m.waiters = slices.DeleteFunc(m.waiters, func(one *fsm.Waiter) bool { return one == w })
		d := m.grant(*w, resource, 0)
		d.Op = fsm.KindAcquire
		m.event(d)
	}
}

// lockLimits refuses a lock that would exceed a limit. size is what it adds to the store. quota is
// the refusal by a quota, or nil.
func (m *model) lockLimits(w *fsm.Waiter, size int64, hasKey bool, quota *fsm.Decision) *fsm.Decision {
	var d fsm.Decision
	most := m.header.Settings.MaxSize
	limit := most + most/8
	if m.fences[w.Resource] != nil {
		limit += most
	}
	if hasKey && m.header.Level < fsm.Level3 {
		limit = most
	}
	switch held, mayHold := m.locksOf(w.Principal); {
	case m.numbersUsedUp():
		d = m.refuseLimit(fsm.MaxNumber)
	case w.Order == 0 && w.DeadlineMs > 0 && w.Node != "": // it only joins the queue
		waits, mayWait := m.waitsOf(w.Principal)
		if waits >= mayWait {
			d = m.refuseLimit(mayWait)
		} else if quota != nil {
			return quota
		} else if m.contentBytes()+size > limit {
			d = m.refuseLimit(most)
		} else {
			return nil
		}
	case held >= mayHold:
		d = m.refuseLimit(mayHold)
	case quota != nil:
		return quota
	case size > 0 && m.contentBytes()+size > limit:
		d = m.refuseLimit(most)
	default:
		return nil
	}
	return &d
}

// invalid reports whether a token may not write any more.
func (m *model) invalid(i fsm.IssuedToken) bool {
	return i.Released || i.EndMs > 0 && i.EndMs <= m.header.ClockMs
}

// grant gives w the lock of resource.
func (m *model) grant(w fsm.Waiter, resource string, ifToken uint64) fsm.Decision {
	f := m.fences[resource]
	if f == nil {
		f = &fsm.Fence{Resource: resource}
		m.fences[resource] = f
	}
	for _, above := range m.covering(resource) {
		f.KeptUntilMs = max(f.KeptUntilMs, above.KeptUntilMs)
	}
	m.header.Revision++
	m.header.Token++
	token := m.header.Token
	f.Issued = token
	f.Tokens = append(slices.DeleteFunc(f.Tokens, m.invalid), fsm.IssuedToken{
		Token: token, Holder: w.Holder, Principal: w.Principal, Delegates: w.Delegates,
	})
	if w.Mode == fsm.ModeIssue {
		m.setMaxToken(f, token, w.Holder, "", fsm.CauseIssue)
	} else if len(f.Tokens) > 8 {
		f.Tokens = slices.Delete(f.Tokens, 0, 1)
		m.enforce(f, f.Tokens[0].Token, f.Tokens[0].Holder, "", fsm.CauseDisplace)
	}
	for _, above := range m.covering(resource) {
		if above != f {
			above.IssuedUnder = token
		}
	}
	f.Lock = &fsm.Lock{
		Holder: w.Holder, LeaseID: w.LeaseID, RequestID: w.RequestID, Fingerprint: w.Fingerprint, Revision: m.header.Revision,
		Token: token, Mode: w.Mode, Continuity: ifToken != 0, TTLMs: w.TTLMs,
		DeadlineMs: m.header.ClockMs + w.TTLMs, GrantedMs: m.header.ClockMs, WallMs: m.wallMs,
	}
	m.recordVerdict(&fsm.Acquire{Resource: w.Resource}, fsm.Request{ID: w.RequestID, Fingerprint: w.Fingerprint}, fsm.Record{
		Verdict: fsm.VerdictApplied, Token: token, Principal: w.Principal, More: &fsm.RecordMore{Holder: w.Holder},
	})
	m.beginTerms(&w, f)
	d := m.leaseDecision(f)
	d.Outcome, d.Code, d.Revision, d.Continuity = fsm.OutcomeApplied, fsm.Granted, m.header.Revision, ifToken != 0
	return d
}

// unlock ends the lock of f. Its token stays valid for a day.
func (m *model) unlock(f *fsm.Fence, keep time.Duration) {
	m.endTerms(f, !f.Tokens[len(f.Tokens)-1].Released)
	for i := range f.Tokens {
		if f.Tokens[i].Token == f.Lock.Token {
			f.Tokens[i].EndMs = m.header.ClockMs + (24 * time.Hour).Milliseconds()
		}
	}
	f.Lock = nil
	m.keepFence(f, keep)
}

func (m *model) keepFence(f *fsm.Fence, keep time.Duration) {
	f.KeptUntilMs = max(f.KeptUntilMs, m.header.ClockMs+keep.Milliseconds())
}

// leaseDecision returns what a decision says about the lock of f.
func (m *model) leaseDecision(f *fsm.Fence) fsm.Decision {
	d := fsm.Decision{
		Resource: f.Resource, Token: f.Lock.Token, Issued: f.Issued, Holder: f.Lock.Holder, LeaseID: f.Lock.LeaseID, TTLMs: f.Lock.TTLMs,
		DeadlineMs: f.Lock.DeadlineMs, RemainingMs: f.Lock.DeadlineMs - m.header.ClockMs, Mode: f.Lock.Mode,
	}
	d.MaxToken = f.MaxToken
	return d
}

func (m *model) notHolder(resource string) fsm.Decision {
	d := m.refuse(fsm.NotHolder)
	if f := m.fences[resource]; f != nil && f.Lock != nil {
		d.Holder, d.RemainingMs = f.Lock.Holder, f.Lock.DeadlineMs-m.header.ClockMs
	}
	return d
}

func (m *model) lockHeld(resource string) fsm.Decision {
	d := m.refuse(fsm.LockHeld)
	if f := m.heldBy(resource); f != nil {
		d.Key, d.Holder, d.Token = f.Resource, f.Lock.Holder, f.Lock.Token
		d.RemainingMs = f.Lock.DeadlineMs - m.header.ClockMs
		return d
	}
	for _, w := range m.waiters {
		if m.blocks(w, resource) {
			d.Key, d.Holder, d.RemainingMs = w.Resource, w.Holder, w.DeadlineMs-m.header.ClockMs
			return d
		}
	}
	return d
}

func (m *model) acquire(c *fsm.Command, op *fsm.Acquire) fsm.Decision {
	if f := m.lockOf(op.Resource, c.Request.ID); f != nil {
		if !m.isResend(c, f.Lock.Fingerprint) {
			return m.refuse(fsm.RequestMismatch)
		}
		delete(m.absences, nameOf(op.Resource, c.Request.ID))
		granted := &fsm.Applied{Revision: f.Lock.Revision, Token: f.Lock.Token}
		if refusal := m.confirm(f); refusal != nil {
			refusal.Applied = granted
			return *refusal
		}
		d := m.leaseDecision(f)
		d.Outcome, d.Code, d.Revision, d.Continuity = fsm.OutcomeReplayed, fsm.Granted, f.Lock.Revision, f.Lock.Continuity
		return d
	}
	record, code := m.requestRule(c)
	if code != "" {
		return m.refuseKnown(record, code)
	}
	if record != nil && record.Verdict == fsm.VerdictRevisionMismatch {
		return m.replay(record)
	}
	if record != nil && op.Replace {
		return m.replayPutWithTTL(op, record)
	}
	if record != nil {
		d := m.notHolder(op.Resource)
		d.Token = record.Token
		d.Applied = &fsm.Applied{Revision: record.Revision, Token: record.Token}
		return d
	}
	if w := m.waiting(op.Resource, c.Request.ID); w != nil {
		return m.continueWait(c, op, w)
	}
	if m.mayBeForgotten(c) {
		return m.expired()
	}
	if refusal := m.reportRule(m.caller, op.Resource); refusal != nil {
		return *refusal
	}
	if refusal := m.canaryRecordRule(op.Resource, false); refusal != nil && op.Replace {
		return *refusal
	}
	if op.Replace && m.header.Level >= fsm.Level3 {
		return m.putWithTTL(c, op)
	}
	w := &fsm.Waiter{
		Resource: op.Resource, RequestID: c.Request.ID, Fingerprint: c.Request.Fingerprint, Holder: op.Holder,
		LeaseID: op.LeaseID, TTLMs: op.TTLMs, DeadlineMs: m.header.ClockMs + op.WaitMs, Mode: op.Mode, Node: op.Node, Delegates: op.Delegates,
	}
	m.setCaller(c, w)
	key, choice := terms(c, op)
	more := int64(0)
	if key != nil {
		more += key.Size()
	}
	if choice != nil {
		more += choice.Size()
	}
	resource := m.freeFor(op.Resource, choice, fsm.MaxNumber)
	replaces := op.Replace && m.isReplaceable(op.Resource) && !m.isOvertaking(&fsm.Waiter{Resource: op.Resource, Order: fsm.MaxNumber})
	if replaces {
		resource = op.Resource
	}
	switch blocked := resource == ""; {
	case blocked && op.WaitMs == 0:
		return m.lockHeld(op.Resource)
	case blocked:
		quota := m.lockQuotaRule(op.Resource, wantedBy(op.Resource, choice)...)
		if quota == nil && key != nil {
			quota = m.lockQuotaRule(op.Resource)
		}
		if refusal := cmp.Or(m.valueRule(key, w, op.Resource), m.lockLimits(w, w.Size()+more, key != nil, quota)); refusal != nil {
			return *refusal
		}
		m.keepTerms(key, choice)
		m.header.Revision++
		w.Order = m.header.Revision
		m.waiters = append(m.waiters, w)
		return m.waitingDecision(w)
	}
	if newest, ok := m.continuous(op.Resource, op.IfToken); !ok {
		d := m.refuse(fsm.StaleOwner)
		d.Token, d.Issued = op.IfToken, newest
		d.MaxToken, d.EnforcedBy = m.enforced(op.Resource)
		return d
	}
	w.Node = ""
	size := w.Size() + more
	if f := m.fences[resource]; f != nil {
		for _, i := range f.Tokens {
			if m.invalid(i) {
				size -= 96 + int64(len(i.Holder)+len(i.Principal))
				for _, name := range i.Delegates {
					size -= 16 + int64(len(name))
				}
			}
		}
	}
	limits := m.lockLimits(&fsm.Waiter{Resource: resource, Principal: w.Principal}, size, key != nil, m.lockQuotaRule(resource, resource))
	if refusal := cmp.Or(m.newValueRule(key, w, resource), limits); refusal != nil {
		return *refusal
	}
	if key != nil {
		if code, current := m.conditionRule(key.Key, op.Put.If, false); code != "" {
			return m.refuseCondition(c, code, current, key.Key, 0)
		}
	}
	if refusal := m.oldValueRule(key, w, resource); refusal != nil {
		return *refusal
	}
	if f := m.fences[resource]; replaces {
		delete(m.leaseKeys, nameOf(resource, f.Lock.RequestID))
		m.displace(f, "")
	}
	m.keepTerms(key, choice)
	return m.grant(*w, resource, op.IfToken)
}

// displace releases the lock of f although its holder has not asked for that.
func (m *model) displace(f *fsm.Fence, reason string) {
	m.header.Revision++
	m.event(fsm.Decision{
		Outcome: fsm.OutcomeApplied, Code: fsm.Released, Resource: f.Resource, Revision: m.header.Revision, Token: f.Lock.Token, Holder: f.Lock.Holder,
		Reason: reason,
	})
	f.Tokens[len(f.Tokens)-1].Released = true
	m.unlock(f, 10*time.Minute)
}

func (m *model) waitingDecision(w *fsm.Waiter) fsm.Decision {
	return fsm.Decision{
		Outcome: fsm.OutcomeWaiting, Code: fsm.Waiting, Revision: w.Order, Ahead: m.ahead(w),
		Holder: w.Holder, TTLMs: w.TTLMs, Mode: w.Mode, DeadlineMs: w.DeadlineMs, RemainingMs: w.DeadlineMs - m.header.ClockMs,
	}
}

// continueWait answers the resend of an acquire that waits.
func (m *model) continueWait(c *fsm.Command, op *fsm.Acquire, w *fsm.Waiter) fsm.Decision {
	if op.WaitMs == 0 {
		refusal := m.lockHeld(op.Resource) // first, because those behind w may get locks when it leaves
		m.header.Revision++
		m.endWait(w, fsm.Withdrawn)
		m.serveQueues()
		refusal.Revision = m.header.Revision
		return refusal
	}
	key, _ := terms(c, op)
	if refusal := m.valueRule(key, w, op.Resource); refusal != nil {
		return *refusal
	}
	m.keepTerms(key, nil)
	delete(m.absences, nameOf(w.Resource, w.RequestID))
	w.DeadlineMs = m.header.ClockMs + op.WaitMs
	m.setCaller(c, w)
	return m.waitingDecision(w)
}

// continuous reports whether nobody else was issued a token for any part of resource since the
// given one. It also returns the newest token issued there.
func (m *model) continuous(resource string, token uint64) (uint64, bool) {
	if token == 0 {
		return 0, true
	}
	var newest, here uint64
	for _, f := range m.covering(resource) {
		newest = max(newest, f.Issued)
	}
	if f := m.fences[resource]; f != nil {
		here = f.Issued
		newest = max(newest, f.IssuedUnder)
	}
	return newest, here == token && newest == token
}

func (m *model) renew(c *fsm.Command, op *fsm.Renew) fsm.Decision {
	if l := m.lifetimes[op.Resource]; l != nil && l.LeaseID == op.LeaseID {
		return m.renewLifetime(l, op.TTLMs)
	}
	f := m.fences[op.Resource]
	if f == nil || f.Lock == nil || f.Lock.LeaseID != op.LeaseID {
		return m.notHolder(op.Resource)
	}
	if refusal := m.leaseOwnerRule(f); refusal != nil {
		return *refusal
	}
	d := fsm.Decision{Outcome: fsm.OutcomeReplayed, Code: fsm.Renewed}
	if f.Lock.RenewID != c.Request.ID {
		if m.numbersUsedUp() {
			return m.refuseLimit(fsm.MaxNumber)
		}
		if refusal := m.confirm(f); refusal != nil {
			return *refusal
		}
		d.Outcome = fsm.OutcomeApplied
		m.header.Revision++
		ttl := op.TTLMs
		if ttl == 0 {
			ttl = f.Lock.TTLMs
		}
		f.Lock.TTLMs = ttl
		f.Lock.DeadlineMs = max(f.Lock.DeadlineMs, m.header.ClockMs+ttl)
		f.Lock.RenewID, f.Lock.RenewTTLMs, f.Lock.RenewDeadlineMs = c.Request.ID, ttl, f.Lock.DeadlineMs
	}
	d.Revision = m.header.Revision
	d.Token, d.Holder, d.LeaseID, d.Mode, d.Issued = f.Lock.Token, f.Lock.Holder, f.Lock.LeaseID, f.Lock.Mode, f.Issued
	d.TTLMs, d.DeadlineMs = f.Lock.RenewTTLMs, f.Lock.RenewDeadlineMs
	d.RemainingMs = d.DeadlineMs - m.header.ClockMs
	d.MaxToken = m.fences[op.Resource].MaxToken
	if d.Outcome == fsm.OutcomeApplied && m.header.Level >= fsm.Level4 && m.isReplaceable(op.Resource) {
		m.convertTTL(f)
	}
	return d
}

// administer does what release, revoke, require, report, erase and policies have in common. It looks for
// a record before act, and records the request after it.
func (m *model) administer(c *fsm.Command, act func() fsm.Decision) fsm.Decision {
	record, code := m.requestRule(c)
	switch {
	case code != "":
		return m.refuseKnown(record, code)
	case record != nil:
		d := m.replay(record)
		if f := m.fences[scopeOf(c.Op)]; f != nil {
			d.MaxToken, d.Issued = f.MaxToken, f.Issued
		}
		return d
	case m.mayBeForgotten(c):
		return m.expired()
	}
	d := act()
	if d.Outcome == fsm.OutcomeRefused {
		return d
	}
	d.Outcome, d.Code, d.Revision = fsm.OutcomeApplied, factsOf(c.Op).code, m.header.Revision
	record = &fsm.Record{Verdict: fsm.VerdictApplied, Token: d.Token, Created: d.Created, Version: d.Version}
	if slices.Contains([]fsm.Code{fsm.Released, fsm.Revoked, fsm.Required}, d.Code) {
		record.More = &fsm.RecordMore{Holder: d.Holder}
	}
	m.recordVerdict(c.Op, c.Request, *record)
	return d
}

func (m *model) release(c *fsm.Command, op *fsm.Release) fsm.Decision {
	return m.administer(c, func() fsm.Decision {
		if l := m.lifetimes[op.Resource]; l != nil && l.LeaseID == op.LeaseID {
			return m.releaseLifetime(l)
		}
		f := m.fences[op.Resource]
		if f == nil || f.Lock == nil || f.Lock.LeaseID != op.LeaseID {
			return m.notHolder(op.Resource)
		}
		if refusal := m.leaseOwnerRule(f); refusal != nil {
			return *refusal
		}
		m.header.Revision++
		d := fsm.Decision{Token: f.Lock.Token, Holder: f.Lock.Holder, Mode: f.Lock.Mode, Issued: f.Issued, MaxToken: f.MaxToken}
		for i := range f.Tokens {
			f.Tokens[i].Released = f.Tokens[i].Released || f.Tokens[i].Token == f.Lock.Token
		}
		m.unlock(f, 10*time.Minute)
		return d
	})
}

func (m *model) withdraw(c *fsm.Command, op *fsm.Withdraw) fsm.Decision {
	if w := m.waiting(op.Resource, c.Request.ID); w != nil {
		m.header.Revision++
		m.endWait(w, fsm.Withdrawn)
	}
	return fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Withdrawn, Revision: m.header.Revision}
}

func (m *model) revoke(c *fsm.Command, op *fsm.Revoke) fsm.Decision {
	return m.administer(c, func() fsm.Decision {
		f := m.fences[op.Resource]
		if l := m.lifetimes[op.Resource]; l != nil && (f == nil || f.Issued <= l.Token) {
			return m.revokeLifetime(l, op)
		}
		if f == nil || f.Issued == 0 {
			return m.refuse(fsm.LockNotFound)
		}
		if op.HasToken && op.Token != f.Issued {
			d := m.notHolder(op.Resource)
			d.Code, d.Token, d.Issued, d.MaxToken = fsm.LockChanged, op.Token, f.Issued, f.MaxToken
			return d
		}
		if m.numbersUsedUp() {
			return m.refuseLimit(fsm.MaxNumber)
		}
		m.header.Revision++
		d := fsm.Decision{Issued: f.Issued}
		if f.Lock != nil {
			d.Token, d.Holder, d.Mode = f.Lock.Token, f.Lock.Holder, f.Lock.Mode
			m.endTerms(f, false)
			f.Lock = nil
		}
		m.keepFence(f, 24*time.Hour)
		m.enforce(f, f.Issued+1, d.Holder, c.Request.ID, fsm.CauseRevoke)
		d.MaxToken = f.MaxToken
		return d
	})
}

func (m *model) require(c *fsm.Command, op *fsm.Require) fsm.Decision {
	return m.administer(c, func() fsm.Decision {
		if m.numbersUsedUp() {
			return m.refuseLimit(fsm.MaxNumber)
		}
		if !m.marks[op.Resource] && len(m.marks) >= 10_000 {
			return m.refuseLimit(10_000)
		}
		if refusal := m.lockQuotaRule(op.Resource); refusal != nil && !m.marks[op.Resource] {
			return *refusal
		}
		m.header.Revision++
		m.marks[op.Resource] = true
		var d fsm.Decision
		if f := m.fences[op.Resource]; f != nil {
			d.Issued, d.MaxToken = f.Issued, f.MaxToken
		}
		return d
	})
}

func (m *model) seal(c *fsm.Command, op *fsm.Seal) fsm.Decision {
	others := func(principal string) bool { return principal != "" && principal != m.caller && !m.isAdmin(op.Scope) }
	notAdmin := m.refuse(fsm.Forbidden)
	notAdmin.Right, notAdmin.Key = fsm.RightAdmin, op.Scope
	if record := m.record(op.Scope, c.Request.ID); record != nil {
		if others(record.Principal) && record.Verdict != fsm.VerdictSealed && record.Verdict != fsm.VerdictSealedLate {
			return notAdmin
		}
		return m.replayRecord(record)
	}
	if f := m.lockOf(op.Scope, c.Request.ID); f != nil {
		if others(f.Tokens[len(f.Tokens)-1].Principal) {
			return notAdmin
		}
		return fsm.Decision{Outcome: fsm.OutcomeReplayed, Code: fsm.Granted, Revision: f.Lock.Revision, Token: f.Lock.Token, Holder: f.Lock.Holder}
	}
	w := m.waiting(op.Scope, c.Request.ID)
	if w != nil && others(w.Principal) {
		return notAdmin
	}
	if w == nil && c.Request.HasBase && m.mayBeForgotten(c) {
		return m.expired()
	}
	if m.numbersUsedUp() {
		return m.refuseLimit(fsm.MaxNumber)
	}
	if w != nil {
		m.header.Revision++
		m.endWait(w, fsm.Withdrawn)
		m.serveQueues()
	}
	m.header.Revision++
	d := fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Sealed, Revision: m.header.Revision}
	verdict := fsm.VerdictSealed
	if w == nil && !c.Request.HasBase && m.header.Horizon > 0 {
		verdict, d.Horizon = fsm.VerdictSealedLate, d.Revision
	}
	m.recordVerdict(op, c.Request, fsm.Record{Verdict: verdict})
	return d
}
