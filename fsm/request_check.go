package fsm

// checkRequest looks up the command's request ID. It returns the record of an earlier copy to
// answer from, or a refusal. Both are nil if the request is new.
func (b *Batch) checkRequest() (*Record, *Decision) {
	if b.id == "" {
		return nil, nil
	}
	record := b.s.findHashed(b.key, &b.hash)
	switch {
	case record == nil && b.isLockRequest():
		return nil, b.refuse(RequestMismatch)
	case record == nil && !b.cmd.Request.HasBase && b.cmd.Op.Kind() == KindRelease && !b.s.hasHash(b.key, &b.hash):
		return nil, nil // its lease ID works only once
	case record == nil && b.mayBeForgotten():
		return nil, b.refuseExpired()
	case record == nil:
		return nil, b.checkRecordShare()
	case record.isSealed():
		refusal := b.refuse(RequestSealed)
		refusal.Horizon = record.horizon()
		return nil, refusal
	case !b.isResendOf(record):
		return nil, b.refuse(RequestMismatch)
	}
	return record, nil
}

// isResend reports whether the command is a resend of the request whose first copy has this
// fingerprint. That copy has no principal if it was sent before access control was on.
func (b *Batch) isResend(first [32]byte) bool {
	r := &b.cmd.Request
	return first == r.Fingerprint || r.Author != "" && first == fingerprint("", b.cmd.Op)
}

// isResendOf is isResend for a record. A short one has only the beginning of the fingerprint.
func (b *Batch) isResendOf(record *Record) bool {
	r, first := &b.cmd.Request, record.Fingerprint
	if b.isResend(first) {
		return true
	}
	return b.s.level >= Level5 && record.Op == b.cmd.Op.Kind() &&
		(first == shortened(r.Fingerprint) || r.Author != "" && first == shortened(fingerprint("", b.cmd.Op)))
}

// isLockRequest reports whether the request ID belongs to an acquire that holds its lock or waits
// for it. The command is then another request with the same ID, because acquire has answered its
// own resends before.
func (b *Batch) isLockRequest() bool {
	if b.s.waiters.Len() > 0 {
		if _, waits := b.s.waiters.Get(b.key); waits {
			return true
		}
	}
	if b.s.locked.Len() == 0 {
		return false
	}
	resource := b.key[:len(b.key)-len(b.id)-1]
	return b.s.lockOf(Wait{resource, b.id}) != nil
}

// mayBeForgotten reports whether the request may have taken effect before, with a record that was
// dropped since.
func (b *Batch) mayBeForgotten() bool {
	scope, r := Scope(b.cmd.Op), &b.cmd.Request
	switch kind := b.cmd.Op.Kind(); {
	case b.s.hasHash(b.key, &b.hash):
		return true
	case kind == KindSeal: // an administrator may seal anybody's request
		return b.s.mayHaveForgotten(scope, r, true)
	case kind == KindRelease && !r.HasBase: // it can't run twice, and would never get past the gaps of others
		return b.s.mayHaveForgotten(scope, r, false)
	}
	return b.s.mayHaveForgotten(scope, r, b.s.level >= Level5)
}

// refuseExpired refuses a request that may be forgotten.
func (b *Batch) refuseExpired() *Decision {
	refusal := b.refuse(RequestExpired)
	refusal.Horizon = b.s.HorizonOf(Scope(b.cmd.Op), b.id)
	return refusal
}

// findOutcome notes in a refusal what became of an earlier copy of the same request.
func (b *Batch) findOutcome(refusal *Decision) {
	if b.id == "" {
		b.findOutcomeBySequence(refusal)
		return
	}
	key := b.key
	if key == "" { // a renewal; a seal may have recorded its ID
		key = recordKey(Scope(b.cmd.Op), b.id)
	}
	switch r := b.s.findRecord(key); {
	case r != nil && r.Verdict == VerdictApplied && b.isResendOf(r):
		refusal.Applied = &Applied{Revision: r.Revision, Version: r.Version, Token: r.Token}
	case r != nil:
		refusal.Horizon = r.horizon()
	case b.mayBeForgotten():
		refusal.Horizon = b.s.HorizonOf(Scope(b.cmd.Op), b.id)
	}
}

// answerFromRecord answers a command about a lock if its request is known: with a refusal, or
// with the first answer and what is enforced on the resource today. It returns nil if the request
// is new.
func (b *Batch) answerFromRecord() *Decision {
	record, refusal := b.checkRequest()
	if record == nil {
		return refusal
	}
	d := record.replay()
	if f := b.s.storedFence(record.Scope()); f != nil {
		d.MaxToken, d.Issued = f.MaxToken, f.Issued
	}
	return &d
}

// recordRequest records how the command's request ended. Resends change nothing from then on. The
// revision of r must be a new one.
func (b *Batch) recordRequest(r Record) {
	if b.id == "" {
		return
	}
	r.Key = b.key
	r.Op = b.cmd.Op.Kind()
	r.Fingerprint = b.cmd.Request.Fingerprint
	r.Principal = b.caller.Name
	r.AtMs = b.s.clockMs
	if b.s.staysShort(&r) {
		b.addShortRecord(&r)
	} else {
		b.s.addRecord(r)
	}
}

// recordLockDecision records the decision on a command about a lock.
func (b *Batch) recordLockDecision(d Decision) {
	b.recordRequest(Record{
		Verdict: VerdictApplied, Revision: d.Revision, Token: d.Token,
		More: &RecordMore{Holder: d.Holder},
	})
}

// recordRefusal makes the refusal of a condition final. A late copy of the request must not
// succeed after its caller was told that it failed.
func (b *Batch) recordRefusal(refusal *Decision) Decision {
	if b.id == "" {
		return *refusal
	}
	verdict := VerdictRevisionMismatch
	if refusal.Code == KeyNotFound {
		verdict = VerdictKeyNotFound
	}
	refusal.Revision = b.nextRevision()
	b.recordRequest(Record{
		Verdict: verdict, Revision: refusal.Revision,
		More: &RecordMore{Key: refusal.Key, Current: refusal.Current, FailedOp: refusal.FailedOp},
	})
	return *refusal
}
