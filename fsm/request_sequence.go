package fsm

// A holder can number its writes instead of giving each a request ID. The store then remembers
// only the newest of them, and still applies each one once and in order.

// checkSequence refuses a write whose sequence number is not the next one under its token. If it
// is a resend of the last write, checkSequence returns that one.
func (b *Batch) checkSequence(owner tokenOwner, number uint64) (*Sequence, *Decision) {
	if number == 0 {
		return nil, nil
	}
	expected := uint64(1)
	last := b.s.sequenceOf(owner)
	if last != nil && last.Token != owner.token {
		last = nil
	}
	if last != nil {
		expected = last.Number + 1
	}
	refuse := func(code Code) (*Sequence, *Decision) {
		refusal := b.refuse(code)
		refusal.Token, refusal.Expected = owner.token, expected
		if code == SequencePassed { // this may be a copy of the write that took effect
			refusal.Horizon = b.s.revision
		}
		return nil, refusal
	}
	switch {
	case number == expected:
		return nil, nil
	case number > expected:
		return refuse(SequenceGap)
	case number < last.Number:
		return refuse(SequencePassed)
	case !b.isResend(last.Fingerprint):
		return refuse(RequestMismatch)
	}
	return last, nil
}

// replay returns the answer to a resend of the write.
func (q *Sequence) replay(op Kind) Decision {
	d := Decision{
		Outcome: OutcomeReplayed, Code: Written, Revision: q.Revision, Version: q.Version,
		Created: q.Created, Token: q.Token, MaxToken: q.Token,
	}
	if op == KindDelete {
		d.Code = Deleted
	}
	return d
}

// sequenceGrowth returns how many bytes setSequence will add. Only the first numbered write of a
// resource adds any.
func (b *Batch) sequenceGrowth(owner tokenOwner, key string, number uint64) int64 {
	if number == 0 || b.s.sequenceOf(owner) != nil {
		return 0
	}
	return (&Sequence{Key: key}).size()
}

// sequenceOf returns the newest numbered write at the resource of a token, or nil.
func (s *State) sequenceOf(owner tokenOwner) *Sequence {
	if owner.lifetime != nil {
		return owner.lifetime.Sequence
	}
	return s.storedFence(owner.resource).Sequence
}

func (b *Batch) setSequence(owner tokenOwner, q Sequence) {
	q.Fingerprint = b.cmd.Request.Fingerprint
	if owner.lifetime != nil {
		next := *owner.lifetime
		next.Sequence = &q
		b.setLifetime(&next)
		return
	}
	next := *b.s.storedFence(owner.resource)
	next.Sequence = &q
	b.setFence(&next)
}

// findOutcomeBySequence notes in a refusal what became of an earlier copy of the same write. It
// is for writes with a sequence number and without a request ID. The store remembers only the
// newest numbered write under the newest token. Of older ones nobody knows whether they took
// effect.
func (b *Batch) findOutcomeBySequence(refusal *Decision) {
	token, number := TokenAndSequence(b.cmd.Op)
	if number == 0 {
		return
	}
	rules := b.s.tokenRules(Scope(b.cmd.Op))
	_, known := b.s.issuedFor.Get(token)
	forgotten := false
	var sequences []*Sequence
	for _, f := range rules.fences {
		sequences = append(sequences, f.Sequence)
	}
	if l := b.s.Lifetime(rules.resource); l != nil {
		sequences = append(sequences, l.Sequence)
	}
	for _, q := range sequences {
		known = known || q != nil && q.Token == token
		switch {
		case q == nil || q.Token < token || q.Token == token && q.Number < number:
		case q.Token == token && q.Number == number && b.isResend(q.Fingerprint):
			refusal.Applied = &Applied{Revision: q.Revision, Version: q.Version, Token: q.Token}
			return
		default:
			forgotten = true
		}
	}
	if forgotten || !known && token <= b.s.token {
		refusal.Horizon = b.s.revision
	}
}
