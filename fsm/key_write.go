package fsm

import (
	"cmp"
	"slices"
	"strings"
)

// write applies a put or delete. The checks are the rules of a write. They run in this order, and
// the first that refuses decides.
func (b *Batch) write(op Op) Decision {
	key, _ := keyAndCondition(op)
	token, sequence := TokenAndSequence(op)

	owner, refusal := b.checkToken(key, token)
	if refusal != nil {
		return *refusal
	}
	record, refusal := b.checkRequest()
	if refusal != nil {
		return *refusal
	}
	if record != nil {
		return b.replayWrite(record, owner)
	}
	last, refusal := b.checkSequence(owner, sequence)
	if refusal != nil {
		return *refusal
	}
	if last != nil {
		return last.replay(op.Kind())
	}
	if refusal := b.checkKeyOwner(op); refusal != nil {
		return *refusal
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	if refusal := b.checkCondition(op); refusal != nil {
		return b.recordRefusal(refusal)
	}
	if refusal := b.checkSchema(op); refusal != nil {
		return *refusal
	}
	if refusal := b.checkTrees(op); refusal != nil {
		return *refusal
	}
	if refusal := b.checkValueSize(op); refusal != nil {
		return *refusal
	}
	next := b.nextEntry(op, owner)
	if refusal := b.checkGrowth(b.sequenceGrowth(owner, key, sequence), next); refusal != nil {
		return *refusal
	}
	return b.commitWrite(next, owner, sequence)
}

// commitWrite lets the new value, the request record and the token take effect in one step.
func (b *Batch) commitWrite(e *Entry, owner tokenOwner, sequence uint64) Decision {
	revision := b.nextRevision()
	b.setEntry(e)
	b.s.limitDeleted(b.s.settings.deletedShare(), 1)
	b.enforceToken(owner, revision)
	d := Decision{
		Outcome: OutcomeApplied, Code: Written, Revision: revision, Version: e.Now.Version,
		Created: !e.Now.Deleted && e.CreateRevision == revision, Token: owner.token, MaxToken: owner.token,
	}
	if e.Now.Deleted {
		d.Code = Deleted
	}
	b.recordRequest(Record{
		Verdict: VerdictApplied, Created: d.Created, Revision: revision, Version: d.Version, Token: d.Token,
	})
	if sequence != 0 {
		b.setSequence(owner, Sequence{
			Token: d.Token, Number: sequence, Key: e.Key, Revision: revision, Version: d.Version, Created: d.Created,
		})
	}
	return d
}

// replayWrite gives a resend the same answer as the first time. The tokens that came with the
// resend are enforced from now on, because a new holder may have finished the request of the old
// one. If the answer is a refusal, nothing changes, not even that.
func (b *Batch) replayWrite(r *Record, owners ...tokenOwner) Decision {
	d := r.replay()
	if d.Outcome == OutcomeRefused {
		return d
	}
	numbersLeft := b.checkNumbersLeft() == nil // without numbers no write passes, so nothing needs enforcing
	revision := uint64(0)
	for _, owner := range owners {
		d.MaxToken = max(d.MaxToken, owner.token)
		if !numbersLeft || !b.raisesMaxToken(owner) {
			continue
		}
		if revision == 0 {
			revision = b.nextRevision()
		}
		b.enforceToken(owner, revision)
	}
	return d
}

// checkKeyOwner refuses a put or delete of a key that belongs to the cluster or to another principal.
func (b *Batch) checkKeyOwner(op Op) *Decision {
	switch op := op.(type) {
	case *Put:
		return cmp.Or(b.checkRecordPut(op.Key), b.checkReportOwner(b.caller.Name, op.Key))
	case *Delete:
		return cmp.Or(b.checkRecordDelete(b.caller.Name, op.Key), b.checkReportOwner(b.caller.Name, op.Key))
	}
	return nil
}

// checkCondition refuses if the key is not in the state that the caller expects. A key that
// does not exist cannot be deleted.
func (d *draft) checkCondition(op Op) *Decision {
	key, expected := keyAndCondition(op)
	if op.Kind() == KindPut && expected == (Condition{}) {
		return nil
	}
	current := uint64(0)
	if e, exists := d.s.entries.Get(key); exists {
		current = e.Now.Revision
	}
	var refusal *Decision
	switch {
	case expected.Absent && current != 0,
		expected.Exists && current == 0,
		expected.Revision != 0 && expected.Revision != current:
		refusal = d.refuse(RevisionMismatch)
	case op.Kind() == KindDelete && current == 0:
		refusal = d.refuse(KeyNotFound)
	default:
		return nil
	}
	refusal.Key, refusal.Current = key, current
	return refusal
}

// checkValueSize refuses a value that is too large.
func (d *draft) checkValueSize(op Op) *Decision {
	put, ok := op.(*Put)
	if !ok || int64(len(put.Value)) <= d.s.settings.MaxValue {
		return nil
	}
	refusal := d.refuseLimit("value", d.s.settings.MaxValue)
	refusal.Key = put.Key
	return refusal
}

// checkGrowth refuses writes that would exceed a quota or make the store too large. If the store is full, it
// first drops the earlier values of entries, unless they are retained. growth is how many bytes the command
// adds besides entries.
func (d *draft) checkGrowth(growth int64, entries ...*Entry) *Decision {
	if d.s.policies.Len()+d.s.retained.Len() > 0 && slices.ContainsFunc(entries, func(e *Entry) bool { return !e.Now.Deleted }) {
		if refusal := d.fitQuotas(entries); refusal != nil {
			return refusal
		}
		for _, e := range entries {
			growth += d.s.retainedGrowth(e)
		}
	}
	for _, e := range entries {
		if !e.Now.Deleted {
			growth += e.Size()
		}
	}
	if d.s.size()+d.trial.StoreBytes+growth <= d.s.settings.MaxSize {
		return nil // no need to look up the entries that are replaced
	}
	for _, e := range entries {
		if old, exists := d.s.entries.Get(e.Key); exists {
			growth -= old.Size()
		}
	}
	if d.checkStoreSize(growth, d.s.settings.MaxSize) == nil {
		return nil
	}
	for _, e := range entries {
		if !e.Now.Deleted && !d.s.retains(e) {
			growth -= e.earlierSize()
			e.Earlier = nil
		}
	}
	return d.checkStoreSize(growth, d.s.settings.MaxSize)
}

// nextEntry returns the entry of the key after op. It takes the next revision.
func (b *Batch) nextEntry(op Op, owner tokenOwner) *Entry {
	v := Value{Revision: b.s.revision + 1, Token: owner.token, RequestID: b.id}
	key, _ := keyAndCondition(op)
	old := b.s.Entry(key)
	if old == nil && strings.HasPrefix(b.key, key) {
		key = b.key[:len(key)] // to keep these bytes only once
	}
	a := Attributes{Holder: owner.holder, Reason: b.cmd.Request.Reason}
	a.Author, a.Person = b.person.authorOf(b.cmd.Request.Author, Need{RightWrite, key})
	a.Origin = b.s.originOf(b.cmd.Op)
	if b.s.level >= Level3 {
		a.PartOf = b.cmd.Request.PartOf
	}
	a.Leased = owner.lifetime != nil || owner.token != 0 && b.s.LeaseOfKey(key) != nil
	if put, ok := op.(*Put); ok {
		v.Data = put.Value
		a.ContentType, a.Kind = b.s.storedOver(old, b.cmd.Op, put)
	} else {
		a.Deleted = true
	}
	return b.successor(old, key, v, a)
}

// keyAndCondition returns the key and condition of a put, delete or check.
func keyAndCondition(op Op) (string, Condition) {
	switch op := op.(type) {
	case *Put:
		return op.Key, op.If
	case *Delete:
		return op.Key, op.If
	case *Check:
		return op.Key, op.If
	}
	return "", Condition{}
}
