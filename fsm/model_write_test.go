package fsm_test

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// change is a put, or a delete if put is nil.
type change struct {
	put      *fsm.Put
	key      string
	want     fsm.Condition
	token    uint64
	sequence uint64
	leased   bool // the store makes it, for a lease or a TTL
	expired  bool // the time of that was over
}

// tokenOwner says to whom a valid token was issued, and for which resource. It is zero for a write
// without a token.
type tokenOwner struct {
	token    uint64
	resource string
	holder   string
	lifetime *fsm.Lifetime // if it is the token of a key with a TTL
}

// covering returns the fences that cover key, the one with the shortest resource first.
func (m *model) covering(key string) []*fsm.Fence {
	var all []*fsm.Fence
	for _, f := range sorted(m.fences) {
		if covers(f.Resource, key) {
			all = append(all, f)
		}
	}
	return all
}

// enforced returns the lowest token that a write to key may carry, and the evidence for it.
func (m *model) enforced(key string) (uint64, *fsm.Enforcement) {
	e, by := m.header.Floor, m.header.FloorSet
	for _, f := range m.covering(key) {
		if f.MaxToken > 0 && f.MaxToken >= e {
			e, by = f.MaxToken, f.Enforced
		}
	}
	return e, by
}

// evidence returns the evidence that a refusal on key shows. If the key's own value was written
// with the enforced token, that write is better evidence than one to another key under the same
// prefix.
func (m *model) evidence(key string) *fsm.Enforcement {
	token, by := m.enforced(key)
	e := m.entries[key]
	if by == nil || by.Cause != fsm.CauseWrite || by.Resource == key || e == nil || e.Now.Token != token {
		return by
	}
	return &fsm.Enforcement{
		Resource: key, Token: token, Holder: e.Now.Holder, RequestID: e.Now.RequestID,
		Revision: e.Now.Revision, WallMs: e.Now.WallMs, Cause: fsm.CauseWrite,
	}
}

// fenced reports whether a write to key needs a token.
func (m *model) fenced(key string) bool {
	for resource := range m.marks {
		if covers(resource, key) {
			return true
		}
	}
	return len(m.covering(key)) > 0
}

// tokenRule is rule 1 of a write.
func (m *model) tokenRule(key string, token uint64) (tokenOwner, fsm.Code) {
	e, _ := m.enforced(key)
	switch {
	case token == 0 && m.fenced(key):
		return tokenOwner{}, fsm.TokenRequired
	case token == 0:
		return tokenOwner{}, ""
	case token < e:
		return tokenOwner{}, fsm.StaleOwner
	}
	switch issue, p := m.issue(token); {
	case p.token == 0 || !covers(p.resource, key):
		return tokenOwner{}, fsm.TokenNotIssued
	case m.invalid(issue):
		return tokenOwner{}, fsm.TokenRetired
	case m.tokenOwnerRule(issue, p.resource) != "":
		return tokenOwner{}, m.tokenOwnerRule(issue, p.resource)
	default:
		return p, ""
	}
}

// issue returns what the store remembers of a token. That is zero if it is nothing.
func (m *model) issue(token uint64) (fsm.IssuedToken, tokenOwner) {
	for _, f := range m.fences {
		for _, issue := range f.Tokens {
			if issue.Token == token {
				return issue, tokenOwner{token, f.Resource, issue.Holder, nil}
			}
		}
	}
	for _, l := range m.lifetimes {
		if l.Token == token {
			return l.IssuedToken, tokenOwner{token, l.Key, l.Holder, l}
		}
	}
	return fsm.IssuedToken{}, tokenOwner{}
}

// sequence returns where the newest numbered write with the token of p is noted.
func (m *model) sequence(p tokenOwner) **fsm.Sequence {
	if p.lifetime != nil {
		return &p.lifetime.Sequence
	}
	return &m.fences[p.resource].Sequence
}

// refuseToken refuses a write because of its token, and says what became of an earlier copy.
func (m *model) refuseToken(c *fsm.Command, key string, token uint64, code fsm.Code) fsm.Decision {
	d := m.refuse(code)
	d.Token = token
	d.MaxToken, _ = m.enforced(key)
	d.EnforcedBy = m.evidence(key)
	if _, p := m.issue(token); code == fsm.TokenNotIssued && p.token != 0 {
		d.IssuedFor = p.resource
	} else if code == fsm.TokenNotIssued {
		m.explainByValues(key, &d)
	}
	m.earlierCopy(c, key, token, factsOf(c.Op).write(c.Op).sequence, &d)
	return d
}

// earlierCopy notes in d what became of an earlier copy of the request. number is the sequence
// number of a write.
func (m *model) earlierCopy(c *fsm.Command, key string, token, number uint64, d *fsm.Decision) {
	if c.Request.ID == "" {
		m.earlierNumberedWrite(c, key, token, number, d)
		return
	}
	record := m.record(scopeOf(c.Op), c.Request.ID)
	if record != nil && m.isResend(c, record.Fingerprint) && record.Verdict == fsm.VerdictApplied {
		d.Applied = &fsm.Applied{Revision: record.Revision, Version: record.Version, Token: record.Token}
	}
	if record == nil && m.mayBeForgotten(c) {
		d.Horizon = m.header.Horizon
	}
	if record != nil && record.Verdict == fsm.VerdictSealedLate {
		d.Horizon = record.Revision
	}
}

// earlierNumberedWrite notes in d what became of an earlier copy of a write that has a sequence
// number and no request ID.
func (m *model) earlierNumberedWrite(c *fsm.Command, key string, token, number uint64, d *fsm.Decision) {
	if number == 0 {
		return
	}
	_, p := m.issue(token)
	known, unknown := p.token != 0, false
	var all []*fsm.Sequence
	for _, f := range m.covering(key) {
		all = append(all, f.Sequence)
	}
	if l := m.lifetimes[key]; l != nil {
		all = append(all, l.Sequence)
	}
	for _, s := range all {
		known = known || s != nil && s.Token == token
		if s == nil || s.Token < token || s.Token == token && s.Number < number {
			continue
		}
		if s.Token == token && s.Number == number && m.isResend(c, s.Fingerprint) {
			d.Applied = &fsm.Applied{Revision: s.Revision, Version: s.Version, Token: s.Token}
			return
		}
		unknown = true
	}
	if unknown || !known && token <= m.header.Token {
		d.Horizon = m.header.Revision
	}
}

// write applies a put or delete outside a transaction.
func (m *model) write(c *fsm.Command, w change) fsm.Decision {
	p, code := m.tokenRule(w.key, w.token)
	if code != "" {
		return m.refuseToken(c, w.key, w.token, code)
	}
	record, code := m.requestRule(c)
	switch {
	case code != "":
		return m.withTokens(w, m.refuseKnown(record, code))
	case record != nil:
		return m.replay(record, p)
	case m.mayBeForgotten(c):
		return m.withTokens(w, m.expired())
	}
	if d, decided := m.sequenceRule(c, w, p); decided {
		return d
	}
	if refusal := cmp.Or(m.canaryRecordRule(w.key, w.put == nil), m.reportRule(m.caller, w.key)); refusal != nil {
		return m.withTokens(w, *refusal)
	}
	if m.numbersUsedUp() {
		return m.refuseLimit(fsm.MaxNumber)
	}
	if code, current := m.conditionRule(w.key, w.want, w.put == nil); code != "" {
		return m.withTokens(w, m.refuseCondition(c, code, current, w.key, 0))
	}
	if w.put != nil && w.put.Schema != m.schema(w.key) {
		return m.withTokens(w, m.refuse(fsm.SchemaChanged))
	}
	if w.put != nil && int64(len(w.put.Value)) > m.header.Settings.MaxValue {
		return m.withTokens(w, m.refuseLimit(m.header.Settings.MaxValue))
	}
	numbering := int64(0)
	if w.sequence > 0 && *m.sequence(p) == nil {
		numbering = 112 + int64(len(w.key))
	}
	if refusal := m.growthRule(c, numbering, []change{w}, []tokenOwner{p}); refusal != nil {
		return m.withTokens(w, *refusal)
	}
	m.header.Revision++
	v, created := m.setValue(c, w, p)
	m.dropMostDeleted(1)
	m.raise(p, c.Request.ID)
	m.recordVerdict(c.Op, c.Request, fsm.Record{Verdict: fsm.VerdictApplied, Created: created, Version: v.Version, Token: w.token})
	if w.sequence > 0 {
		*m.sequence(p) = &fsm.Sequence{
			Token: p.token, Number: w.sequence, Fingerprint: c.Request.Fingerprint,
			Key: w.key, Revision: v.Revision, Version: v.Version, Created: created,
		}
	}
	d := fsm.Decision{Outcome: fsm.OutcomeApplied, Code: factsOf(c.Op).code, Revision: v.Revision, Version: v.Version, Created: created}
	return m.withTokens(w, d)
}

// schema returns the revision of the schema in force for key, or 0.
func (m *model) schema(key string) (revision uint64) {
	longest := 0
	for name, e := range m.entries {
		path, is := strings.CutPrefix(name, "_schema/")
		covers := key == path || strings.HasPrefix(key, path+"/")
		if is && covers && !e.Now.Deleted && !strings.HasPrefix(key, "_") && len(path) > longest {
			longest, revision = len(path), e.Now.Revision
		}
	}
	return revision
}

// growthRule refuses changes that exceed a quota or the size of the store, even if the keys lost their
// earlier values. more is what the command adds besides.
func (m *model) growthRule(c *fsm.Command, more int64, changes []change, passes []tokenOwner) *fsm.Decision {
	clear(m.bare)
	clear(m.spare)
	if !slices.ContainsFunc(changes, func(one change) bool { return one.put != nil }) {
		return nil
	}
	if refusal := m.quotaRule(c, changes, passes); refusal != nil {
		return refusal
	}
	for _, one := range changes {
		if e := m.entries[one.key]; e != nil && e.DeletedMs == retainedMs {
			more += e.Size() // a put gets no credit for the tombstone that it replaces
		}
	}
	for before, after := m.contentBytes(), int64(0); ; {
		m.trial(c, changes, passes, func() { after = m.contentBytes() + more })
		if after <= max(before, m.header.Settings.MaxSize) {
			return nil
		}
		if hadSpares := m.dropSpares(""); !m.bareUnder("", changes) && !hadSpares {
			return new(m.refuseLimit(m.header.Settings.MaxSize))
		}
	}
}

// dropMostDeleted drops the oldest deleted keys until the others fit into their share.
func (m *model) dropMostDeleted(written int) {
	for range written + 64 {
		if m.deletedBytes() <= m.header.Settings.MaxSize/8 {
			return
		}
		m.dropDeleted(m.oldestDeleted())
	}
}

// touch enforces a token without writing a value.
func (m *model) touch(c *fsm.Command, op *fsm.Touch) fsm.Decision {
	p, code := m.tokenRule(op.Resource, op.Token)
	if code != "" {
		return m.refuseToken(c, op.Resource, op.Token, code)
	}
	record, code := m.requestRule(c)
	switch {
	case code != "":
		return m.refuseKnown(record, code)
	case record != nil:
		return m.replay(record, p)
	case m.mayBeForgotten(c):
		return m.expired()
	case m.numbersUsedUp():
		return m.refuseLimit(fsm.MaxNumber)
	}
	m.header.Revision++
	m.raise(p, c.Request.ID)
	m.recordVerdict(c.Op, c.Request, fsm.Record{Verdict: fsm.VerdictApplied, Token: op.Token})
	return fsm.Decision{
		Outcome: fsm.OutcomeApplied, Code: fsm.Touched, Revision: m.header.Revision,
		Holder: p.holder, Token: op.Token, MaxToken: op.Token,
	}
}

// report notes the highest token that an enforcement point has seen.
func (m *model) report(c *fsm.Command, op *fsm.Report) fsm.Decision {
	return m.administer(c, func() fsm.Decision {
		f := m.fences[op.Resource]
		if f == nil || op.Token > f.Issued {
			return m.refuseToken(c, op.Resource, op.Token, fsm.TokenNotIssued)
		}
		at := slices.IndexFunc(f.Points, func(p fsm.Point) bool { return p.Name == op.Point })
		if at >= 0 && f.Points[at].Token > op.Token {
			d := m.refuse(fsm.StaleOwner)
			d.Key, d.Token, d.MaxToken = op.Point, op.Token, f.Points[at].Token
			return d
		}
		if m.numbersUsedUp() {
			return m.refuseLimit(fsm.MaxNumber)
		}
		next := fsm.Point{Name: op.Point, Token: op.Token, Revision: m.header.Revision + 1, WallMs: m.wallMs}
		if at >= 0 {
			f.Points[at] = next
		} else {
			if refusal := m.lockQuotaRule(op.Resource); refusal != nil {
				return *refusal
			}
			grown := *f
			grown.Points = append(slices.Clone(f.Points), next)
			if m.contentBytes()+grown.Size()-f.Size() > m.header.Settings.MaxSize {
				return m.refuseLimit(m.header.Settings.MaxSize)
			}
			f.Points = grown.Points
			slices.SortFunc(f.Points, func(a, b fsm.Point) int { return strings.Compare(a.Name, b.Name) })
		}
		m.header.Revision++
		return fsm.Decision{Created: at < 0, Token: op.Token, MaxToken: f.MaxToken, Issued: f.Issued}
	})
}

func (m *model) withTokens(w change, d fsm.Decision) fsm.Decision {
	if d.Token = w.token; w.token > 0 {
		d.MaxToken = w.token
	}
	return d
}

// replay answers from the record. If the request was applied, the tokens of the resend are enforced
// first.
func (m *model) replay(r *fsm.Record, passes ...tokenOwner) fsm.Decision {
	d := m.replayRecord(r)
	if r.Verdict != fsm.VerdictApplied {
		d.Outcome = fsm.OutcomeRefused
		return d
	}
	rose := false
	if !m.numbersUsedUp() {
		m.header.Revision++
		for _, p := range passes {
			rose = m.raise(p, m.request.ID) || rose
		}
		if !rose {
			m.header.Revision--
		}
	}
	for _, p := range passes {
		d.MaxToken = max(d.MaxToken, p.token)
	}
	return d
}

// sequenceRule is rule 3 of a write. It returns a decision and true if the number decides.
func (m *model) sequenceRule(c *fsm.Command, w change, p tokenOwner) (fsm.Decision, bool) {
	if w.sequence == 0 {
		return fsm.Decision{}, false
	}
	expected := uint64(1)
	if s := *m.sequence(p); s != nil && s.Token == w.token {
		expected = s.Number + 1
		if w.sequence == s.Number && m.isResend(c, s.Fingerprint) {
			d := fsm.Decision{Outcome: fsm.OutcomeReplayed, Code: factsOf(c.Op).code, Revision: s.Revision, Version: s.Version, Created: s.Created}
			return m.withTokens(w, d), true
		}
		if w.sequence == s.Number {
			d := m.refuse(fsm.RequestMismatch)
			d.Expected = expected
			return m.withTokens(w, d), true
		}
	}
	if w.sequence == expected {
		return fsm.Decision{}, false
	}
	d := m.refuse(fsm.SequenceGap)
	if w.sequence < expected {
		d.Code, d.Horizon = fsm.SequencePassed, m.header.Revision
	}
	d.Expected = expected
	return m.withTokens(w, d), true
}

// conditionRule is rule 6 of a write. It returns the code of the refusal, and the key's revision.
func (m *model) conditionRule(key string, want fsm.Condition, deletes bool) (fsm.Code, uint64) {
	var current uint64
	if e := m.entries[key]; e != nil && !e.Now.Deleted {
		current = e.Now.Revision
	}
	switch {
	case want.Absent && current != 0, want.Exists && current == 0, want.Revision != 0 && want.Revision != current:
		return fsm.RevisionMismatch, current
	case deletes && current == 0:
		return fsm.KeyNotFound, 0
	}
	return "", current
}

// refuseCondition refuses a write because of its condition, and records that.
func (m *model) refuseCondition(c *fsm.Command, code fsm.Code, current uint64, key string, place int64) fsm.Decision {
	verdict := fsm.VerdictRevisionMismatch
	if code == fsm.KeyNotFound {
		verdict = fsm.VerdictKeyNotFound
	}
	if c.Request.ID != "" {
		m.header.Revision++
	}
	m.recordVerdict(c.Op, c.Request, fsm.Record{
		Verdict: verdict, More: &fsm.RecordMore{Key: key, Current: current, FailedOp: place},
	})
	d := m.refuse(code)
	d.Key, d.Current, d.FailedOp = key, current, place
	return d
}

// setValue writes the value at the newest revision. That ends a TTL, unless it has the token.
func (m *model) setValue(c *fsm.Command, w change, p tokenOwner) (*fsm.Value, bool) {
	if m.isClusters(w.key) {
		delete(m.retained, w.key)
	} else if e := m.entries[w.key]; e != nil && !e.Now.NoPast && m.hasNoPast(w.key) {
		m.noteTreeForgotten(w.key, m.treeKnownFrom(e)) // the new value will hide that something is missing
		delete(m.retained, w.key)
	}
	v, created := m.storeValue(c, w, p)
	if l := m.lifetimes[w.key]; l != nil && l.Token != p.token {
		delete(m.lifetimes, w.key)
	}
	m.journal = m.journal.add(w.key, v)
	return v, created
}

// storeValue is the part of setValue that changes the entry and the retained values.
func (m *model) storeValue(c *fsm.Command, w change, p tokenOwner) (*fsm.Value, bool) {
	revision := m.header.Revision
	v := &fsm.Value{
		Version: 1, Revision: revision, Token: p.token, RequestID: c.Request.ID, WallMs: m.wallMs,
		Attributes: &fsm.Attributes{Deleted: w.put == nil, Holder: p.holder, Reason: c.Request.Reason},
	}
	v.Author, v.Person = m.authorOf(c.Request.Author, fsm.Need{Right: fsm.RightWrite, Key: w.key})
	if w.put != nil {
		v.Data = slices.Clone(w.put.Value)
		v.ContentType, v.Kind = m.stored(c, w)
	}
	if txn, ok := c.Op.(*fsm.Txn); ok && txn.Rollback {
		v.Origin = fsm.OriginRollback
	} else if m.header.Level >= fsm.Level3 && w.expired {
		v.Origin = fsm.OriginExpiry
	} else if m.header.Level >= fsm.Level3 {
		v.Origin = fsm.OriginWrite
	}
	if !w.leased {
		v.PartOf = c.Request.PartOf
	}
	e, retains := m.entries[w.key], m.retains(w.key)
	v.Leased = w.leased || p.lifetime != nil || m.endsWithLease(w.key) || m.header.Level >= fsm.Level3 && v.Deleted && e.Now.Leased
	v.NoPast = m.isClusters(w.key) || m.hasNoPast(w.key) && (v.Leased || e != nil)
	deletedMs := int64(0)
	if v.Deleted {
		deletedMs = m.header.ClockMs
	}
	if v.Deleted && v.NoPast && m.lifetimes[w.key] != nil && !strings.HasPrefix(w.key, "rollouts/") { // it is forgotten after ten minutes
		deletedMs += 600_000 - dayMs
	}
	if e == nil {
		m.entries[w.key] = &fsm.Entry{Key: w.key, CreateRevision: v.Revision, Now: v, DeletedMs: deletedMs}
		return v, w.put != nil
	}
	e.DeletedMs = deletedMs
	created := e.Now.Deleted && w.put != nil
	v.Version = e.Now.Version + 1
	e.Earlier = append([]*fsm.Value{e.Now}, e.Earlier...)
	e.Now = v
	m.trimEarlier(e, retains)
	if created {
		e.CreateRevision = v.Revision
	}
	return v, created
}

// raise enforces a token on the resource that it was issued for. It reports whether that changed
// anything.
func (m *model) raise(p tokenOwner, id string) bool {
	return p.token > 0 && p.lifetime == nil && m.enforce(m.fences[p.resource], p.token, p.holder, id, fsm.CauseWrite)
}

// enforce raises the maxToken of f, and reports whether it was lower before.
func (m *model) enforce(f *fsm.Fence, token uint64, holder, id string, cause fsm.Cause) bool {
	if token <= f.MaxToken {
		return false
	}
	m.setMaxToken(f, token, holder, id, cause)
	return true
}

// setMaxToken sets the maxToken of f with its evidence, and drops the tokens below it.
func (m *model) setMaxToken(f *fsm.Fence, token uint64, holder, id string, cause fsm.Cause) {
	f.MaxToken = token
	f.Enforced = &fsm.Enforcement{
		Resource: f.Resource, Token: token, Holder: holder, RequestID: id,
		Revision: m.header.Revision, WallMs: m.wallMs, Cause: cause,
	}
	f.Tokens = slices.DeleteFunc(f.Tokens, func(i fsm.IssuedToken) bool { return i.Token < token })
}

// txn applies all operations at one revision, or none.
func (m *model) txn(c *fsm.Command, op *fsm.Txn) fsm.Decision {
	passes := make([]tokenOwner, len(op.Ops))
	for i, one := range op.Ops {
		if _, check := one.(*fsm.Check); check {
			continue
		}
		key := scopeOf(one)
		p, token, code := m.firstValidToken(key, op.Tokens)
		if code != "" {
			d := m.refuseToken(c, key, token, code)
			d.Key, d.FailedOp = key, int64(i)
			return d
		}
		passes[i] = p
	}
	inTrees, refusal := m.uselessToken(c, op)
	if refusal != nil {
		return *refusal
	}
	passes = append(passes, inTrees...)
	record, code := m.requestRule(c)
	switch {
	case code != "":
		return m.refuseKnown(record, code)
	case record != nil:
		return m.replay(record, passes...)
	case m.mayBeForgotten(c):
		return m.expired()
	}
	for i, one := range op.Ops {
		key, _, deletes := conditionOf(one)
		if refusal := cmp.Or(m.canaryRecordRule(key, deletes), m.reportRule(m.caller, key)); refusal != nil && one.Kind() != fsm.KindCheck {
			refusal.FailedOp = int64(i)
			return *refusal
		}
	}
	if m.numbersUsedUp() {
		return m.refuseLimit(fsm.MaxNumber)
	}
	if refusal := m.unchangedRule(c, op); refusal != nil {
		return *refusal
	}
	for i, one := range op.Ops {
		key, want, deletes := conditionOf(one)
		if code, current := m.conditionRule(key, want, deletes); code != "" {
			return m.refuseCondition(c, code, current, key, int64(i))
		}
	}
	for i, one := range op.Ops {
		if put, ok := one.(*fsm.Put); ok && put.Schema != m.schema(put.Key) {
			d := m.refuse(fsm.SchemaChanged)
			d.Key, d.FailedOp = put.Key, int64(i)
			return d
		}
	}
	var changes []change
	var by []tokenOwner
	for i, one := range op.Ops {
		key, _, _ := conditionOf(one)
		switch one := one.(type) {
		case *fsm.Put:
			if int64(len(one.Value)) > m.header.Settings.MaxValue {
				d := m.refuseLimit(m.header.Settings.MaxValue)
				d.Key, d.FailedOp = one.Key, int64(i)
				return d
			}
			changes, by = append(changes, change{put: one, key: key}), append(by, passes[i])
		case *fsm.Delete:
			changes, by = append(changes, change{key: key}), append(by, passes[i])
		}
	}
	if refusal := m.growthRule(c, 0, changes, by); refusal != nil {
		return *refusal
	}
	m.header.Revision++
	versions := make([]uint64, len(op.Ops))
	for i, one := range changes {
		v, _ := m.setValue(c, one, by[i])
		versions[slices.IndexFunc(op.Ops, func(o fsm.Op) bool { key, _, _ := conditionOf(o); return key == one.key })] = v.Version
	}
	m.dropMostDeleted(len(changes))
	var highest uint64
	for _, p := range passes {
		m.raise(p, c.Request.ID)
		highest = max(highest, p.token)
	}
	m.recordVerdict(op, c.Request, fsm.Record{Verdict: fsm.VerdictApplied, Token: highest, More: &fsm.RecordMore{Versions: versions}})
	return fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Committed, Revision: m.header.Revision, Versions: versions}
}

// uselessToken refuses a transaction with a token that is valid on none of its keys and in none of its
// trees. It returns the owners of those that are only valid in a tree.
func (m *model) uselessToken(c *fsm.Command, op *fsm.Txn) (inTrees []tokenOwner, _ *fsm.Decision) {
	for _, token := range op.Tokens {
		at, why, passed := 0, fsm.TokenNotIssued, false
		for i, one := range op.Ops {
			key, _, _ := conditionOf(one)
			_, code := m.tokenRule(key, token)
			passed = passed || code == ""
			if code != "" && why == fsm.TokenNotIssued && code != why {
				at, why = i, code
			}
		}
		for _, u := range op.Unchanged {
			resource := u.Prefix
			if _, p := m.issue(token); covers(u.Prefix, p.resource) {
				resource = p.resource
			}
			if p, code := m.tokenRule(resource, token); !passed && code == "" {
				inTrees, passed = append(inTrees, p), true
			} else if len(op.Ops) == 0 {
				return nil, new(m.refuseToken(c, resource, token, code))
			}
		}
		if !passed {
			key, _, _ := conditionOf(op.Ops[at])
			d := m.refuseToken(c, key, token, why)
			d.Key, d.FailedOp = key, int64(at)
			return nil, &d
		}
	}
	return inTrees, nil
}

func conditionOf(op fsm.Op) (key string, want fsm.Condition, deletes bool) {
	switch op := op.(type) {
	case *fsm.Put:
		return op.Key, op.If, false
	case *fsm.Delete:
		return op.Key, op.If, true
	case *fsm.Check:
		return op.Key, op.If, false
	}
	return "", fsm.Condition{}, false
}

// firstValidToken returns the owner of the first token that may write key, or else the highest
// token and why it is refused.
func (m *model) firstValidToken(key string, tokens []uint64) (tokenOwner, uint64, fsm.Code) {
	var highest uint64
	for _, token := range tokens {
		if p, code := m.tokenRule(key, token); code == "" {
			return p, token, ""
		}
		highest = max(highest, token)
	}
	if !m.fenced(key) {
		return tokenOwner{}, 0, ""
	}
	_, code := m.tokenRule(key, highest)
	return tokenOwner{}, highest, code
}

// covers reports whether resource a is b or a prefix of it.
func covers(a, b string) bool {
	return a == b || strings.HasSuffix(a, "/") && strings.HasPrefix(b, a)
}
