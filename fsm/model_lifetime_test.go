package fsm_test

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for keys with a TTL, from level 3 on.

func (m *model) putWithTTL(c *fsm.Command, op *fsm.Acquire) fsm.Decision {
	key, old, e, lock := op.Resource, m.lifetimes[op.Resource], m.entries[op.Resource], m.heldBy(op.Resource)
	refreshes := old != nil && e != nil && !e.Now.Deleted && bytes.Equal(e.Now.Data, op.Put.Value) && e.Now.ContentType == op.Put.ContentType &&
		old.Holder == op.Holder && old.Principal == m.caller && slices.Equal(old.Delegates, op.Delegates)
	if m.header.Level >= fsm.Level4 && op.Put.If.Revision != 0 {
		refreshes = false
	}
	if lock != nil && !refreshes && !m.isReplaceable(key) {
		return m.lockHeld(key)
	}
	if m.numbersUsedUp() {
		return m.refuseLimit(fsm.MaxNumber)
	}
	if code, current := m.conditionRule(key, op.Put.If, false); code != "" {
		return m.refuseCondition(c, code, current, key, 0)
	}
	l := &fsm.Lifetime{
		Key: key, LeaseID: op.LeaseID, TTLMs: op.TTLMs, DeadlineMs: m.header.ClockMs + op.TTLMs,
		IssuedToken: fsm.IssuedToken{Token: m.header.Token + 1, Holder: op.Holder, Principal: m.caller, Delegates: op.Delegates},
	}
	write := &fsm.Command{Request: fsm.Request{Author: m.caller, Reason: c.Request.Reason}}
	put, owner := change{put: op.Put, key: key, leased: true}, tokenOwner{token: l.Token, holder: op.Holder}
	if refreshes {
		l.LeaseID, l.Sequence = cmp.Or(old.LeaseID, l.LeaseID), old.Sequence
		if enforced, _ := m.enforced(key); lock != nil || old.Token >= enforced && !old.Released {
			l.IssuedToken = old.IssuedToken
		}
	} else if refusal := m.ttlValueRule(write, put, owner, l); refusal != nil {
		return *refusal
	}
	if lock != nil && !refreshes { // the lease that kept the TTL at level 2
		delete(m.leaseKeys, nameOf(key, lock.Lock.RequestID))
		m.displace(lock, "")
	}
	m.header.Revision++
	if l.Token > m.header.Token {
		m.issueForTTL(l)
	}
	if !refreshes {
		m.setValue(write, put, owner)
	}
	m.lifetimes[key], m.quiet = l, true
	d := m.lifetimeDecision(l, fsm.Granted, m.entries[key].Now.Revision)
	m.recordVerdict(op, c.Request, fsm.Record{Verdict: fsm.VerdictApplied, Token: l.Token, More: &fsm.RecordMore{Holder: l.Holder, Current: d.Revision}})
	return d
}

// ttlValueRule refuses a new value with the lifetime l because of the schema or a limit.
func (m *model) ttlValueRule(c *fsm.Command, w change, p tokenOwner, l *fsm.Lifetime) *fsm.Decision {
	more := l.Size()
	switch old := m.lifetimes[w.key]; {
	case m.lastingRule(w.key) != nil:
		return m.lastingRule(w.key)
	case w.put.Schema != m.schema(w.key):
		return new(m.refuse(fsm.SchemaChanged))
	case int64(len(w.put.Value)) > m.header.Settings.MaxValue:
		return new(m.refuseLimit(m.header.Settings.MaxValue))
	case old != nil:
		more -= old.Size()
	case m.lockQuotaRule(w.key) != nil:
		return m.lockQuotaRule(w.key)
	}
	return m.growthRule(c, more, []change{w}, []tokenOwner{p})
}

// lastingRule refuses a value that expires in place of one that doesn't, if the key always needs a token.
func (m *model) lastingRule(key string) *fsm.Decision {
	e := m.entries[key]
	isLasting := e != nil && !e.Now.Deleted && !e.Now.Leased
	if m.header.Level < fsm.Level8 || !isLasting {
		return nil
	}
	for resource := range m.marks {
		if covers(resource, key) {
			d := m.refuse(fsm.TokenRequired)
			d.Key = key
			return &d
		}
	}
	return nil
}

// issueForTTL issues the token of l. It shuts out all lapsed holders that could have written the key.
func (m *model) issueForTTL(l *fsm.Lifetime) {
	m.header.Token++
	for _, f := range m.covering(l.Key) {
		f.IssuedUnder = l.Token
		if f.Lock == nil && slices.ContainsFunc(f.Tokens, func(i fsm.IssuedToken) bool { return !m.invalid(i) }) {
			m.enforce(f, l.Token, l.Holder, "", fsm.CauseIssue)
		}
	}
}

func (m *model) lifetimeDecision(l *fsm.Lifetime, code fsm.Code, revision uint64) fsm.Decision {
	return fsm.Decision{
		Outcome: fsm.OutcomeApplied, Code: code, Revision: revision, Token: l.Token, MaxToken: l.Token, Issued: l.Token, Holder: l.Holder,
		LeaseID: l.LeaseID, TTLMs: l.TTLMs, DeadlineMs: l.DeadlineMs, RemainingMs: l.DeadlineMs - m.header.ClockMs,
	}
}

// replayPutWithTTL answers a resend at any level. The value was written, even if it is gone by now.
func (m *model) replayPutWithTTL(op *fsm.Acquire, record *fsm.Record) fsm.Decision {
	d := m.replay(record)
	d.Revision, d.Current, d.TTLMs = cmp.Or(d.Current, d.Revision), 0, op.TTLMs
	if f := m.fences[op.Resource]; f != nil {
		d.MaxToken, d.Issued = f.MaxToken, f.Issued
	}
	if l := m.lifetimes[op.Resource]; l != nil && l.Token == record.Token && l.LeaseID != "" {
		d = m.lifetimeDecision(l, fsm.Granted, d.Revision)
		d.Outcome = fsm.OutcomeReplayed
	}
	return d
}

func (m *model) lifetimeOwnerRule(l *fsm.Lifetime) *fsm.Decision {
	d := m.refuse(m.tokenOwnerRule(l.IssuedToken, l.Key))
	if d.Token = l.Token; d.Code == "" {
		return nil
	}
	return &d
}

func (m *model) renewLifetime(l *fsm.Lifetime, ttlMs int64) fsm.Decision {
	if refusal := m.lifetimeOwnerRule(l); refusal != nil {
		return *refusal
	}
	if m.numbersUsedUp() {
		return m.refuseLimit(fsm.MaxNumber)
	}
	m.header.Revision++
	l.TTLMs = cmp.Or(ttlMs, l.TTLMs)
	l.DeadlineMs = max(l.DeadlineMs, m.header.ClockMs+l.TTLMs)
	return m.lifetimeDecision(l, fsm.Renewed, m.header.Revision)
}

func (m *model) releaseLifetime(l *fsm.Lifetime) fsm.Decision {
	if refusal := m.lifetimeOwnerRule(l); refusal != nil {
		return *refusal
	}
	m.quiet = true
	m.cancelLifetime(l)
	return fsm.Decision{Token: l.Token, Holder: l.Holder}
}

func (m *model) revokeLifetime(l *fsm.Lifetime, op *fsm.Revoke) fsm.Decision {
	if op.HasToken && op.Token != l.Token {
		d := m.refuse(fsm.LockChanged)
		d.Token, d.Issued = op.Token, l.Token
		return d
	}
	if m.numbersUsedUp() {
		return m.refuseLimit(fsm.MaxNumber)
	}
	m.cancelLifetime(l)
	return fsm.Decision{Token: l.Token, Issued: l.Token, Holder: l.Holder}
}

// cancelLifetime ends the token and the lease ID of l at once, and its key as soon as that may change.
func (m *model) cancelLifetime(l *fsm.Lifetime) {
	if l.Released, l.LeaseID = true, ""; m.heldBy(l.Key) != nil {
		m.header.Revision++
	}
	m.expireLifetime(l)
}

// expireLifetime deletes the key of l. Under a lock, it looks again after a second.
func (m *model) expireLifetime(l *fsm.Lifetime) {
	if m.heldBy(l.Key) != nil {
		l.DeadlineMs = m.header.ClockMs + 1_000
		return
	}
	m.header.Revision++
	m.deleteLeased(l.Key, l.Token, l.Holder, l.LeaseID != "")
	delete(m.lifetimes, l.Key)
}

// explainByValues improves the refusal of an unknown token, if the values of key show what became of it.
func (m *model) explainByValues(key string, d *fsm.Decision) {
	e := m.entries[key]
	if e == nil || m.header.Level < fsm.Level3 {
		return
	}
	for _, v := range append([]*fsm.Value{e.Now}, e.Earlier...) {
		if v.Leased && v.Token == d.Token {
			d.Code = fsm.TokenRetired
		}
	}
	if v := e.Now; v.Leased && v.Token > d.Token {
		d.Code, d.MaxToken = fsm.StaleOwner, v.Token
		d.EnforcedBy = &fsm.Enforcement{Resource: key, Token: v.Token, Holder: v.Holder, Revision: v.Revision, WallMs: v.WallMs, Cause: fsm.CauseIssue}
	}
}

const convertedReason = "a key with a TTL needs no lock any more"

// convertTTL moves the token of a put with a TTL from the lock that level 2 gave it to a lifetime.
func (m *model) convertTTL(f *fsm.Fence) {
	l := &fsm.Lifetime{Key: f.Resource, IssuedToken: f.Tokens[0], LeaseID: f.Lock.LeaseID, TTLMs: f.Lock.TTLMs, DeadlineMs: f.Lock.DeadlineMs}
	if f.Sequence != nil && f.Sequence.Token == l.Token {
		l.Sequence, f.Sequence = f.Sequence, nil
	}
	delete(m.leaseKeys, nameOf(l.Key, f.Lock.RequestID))
	m.displace(f, convertedReason)
	m.lifetimes[l.Key], f.Tokens = l, nil
}
