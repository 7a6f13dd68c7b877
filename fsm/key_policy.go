package fsm

import (
	"fmt"
	"iter"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Policy is what an operator has set for the keys under a prefix, from Level2 on. All policies that cover
// a key apply to it. A zero sets nothing.
type Policy struct {
	Prefix      string
	RetentionMs int64 // see key_retention.go
	MaxBytes    int64 // see key_quota.go
	MaxKeys     int64

	Forgotten Moment // see State.TreeForgotten
	Usage     Usage  // follows from the keys, so a snapshot doesn't have it
	LockBytes int64  // of fences, marks, waiters and lifetimes, and 0 without a quota; not in a snapshot either

	RolloutBytes int64 // like LockBytes, of its keys and locks under rollouts/; see key_rolloutquota.go
}

func (p *Policy) isEmpty() bool { return p.RetentionMs == 0 && !p.hasQuota() }

func (p *Policy) hasQuota() bool { return p.MaxBytes > 0 || p.MaxKeys > 0 }

// Policies yields the policies in order of prefix. It counts what their sweeps have not reached yet.
func (s *State) Policies() iter.Seq[Policy] {
	return func(yield func(Policy) bool) {
		for p := range withPrefix(s.policies, "", "") {
			p.Usage = p.Usage.plus(s.usageIn(s.unswept(TaskCountKeys, p.Prefix)))
			p.LockBytes += s.lockBytesIn(s.unswept(TaskCountLocks, p.Prefix))
			p.RolloutBytes += s.rolloutBytesIn(s.unswept(TaskCountRollouts, rolloutsPrefix+p.Prefix))
			if !yield(p) {
				return
			}
		}
	}
}

// policiesOf yields the policies that cover key, the shortest prefix first. The caller may replace them.
func (t *keyTable) policiesOf(key string) iter.Seq[Policy] {
	return func(yield func(Policy) bool) {
		if t.policies.Len() == 0 {
			return
		}
		for prefix := range covering(folderOf(key)) { // only folders have policies
			if p, found := t.policies.Get(prefix); found && !yield(p) {
				return
			}
		}
	}
}

// KeepSetting in a field of SetPolicy leaves that part of the policy as it is.
const KeepSetting = -1

// SetPolicy changes the Policy of a prefix. A policy that sets nothing is removed.
type SetPolicy struct {
	Prefix                         string
	RetentionMs, MaxBytes, MaxKeys int64
}

// Kind returns KindSetPolicy.
func (*SetPolicy) Kind() Kind { return KindSetPolicy }

func (op *SetPolicy) traits() traits { return byClient(Level2, op.Prefix) }

// needs asks for the folder above if a quota changes. Otherwise a team could lift its own.
func (op *SetPolicy) needs(_ *Request, to []Need) []Need {
	if isPrefix(op.Prefix) && (op.MaxBytes != KeepSetting || op.MaxKeys != KeepSetting) {
		to = append(to, Need{RightAdmin, folderOf(op.Prefix[:len(op.Prefix)-1])})
	}
	return append(to, Need{RightAdmin, op.Prefix})
}

func (op *SetPolicy) validate() error {
	switch {
	case op.RetentionMs != KeepSetting && op.RetentionMs != 0 && (op.RetentionMs < 1000 || op.RetentionMs > MaxRetentionMs):
		return invalid("retentionMs", "must be 0, or 1 second to 3650 days")
	case op.MaxBytes < KeepSetting || op.MaxBytes > MaxNumber:
		return invalid("maxBytes", "must be 0 to %d", uint64(MaxNumber))
	case op.MaxKeys < KeepSetting || op.MaxKeys > MaxNumber:
		return invalid("maxKeys", "must be 0 to %d", uint64(MaxNumber))
	case op.RetentionMs == KeepSetting && op.MaxBytes == KeepSetting && op.MaxKeys == KeepSetting:
		return invalid("policy", "needs retentionMs, maxBytes or maxKeys")
	}
	return validatePrefix("prefix", op.Prefix)
}

func (op *SetPolicy) encode(e *codec.Encoder) {
	e.String(op.Prefix)
	e.Int(op.RetentionMs)
	e.Int(op.MaxBytes)
	e.Int(op.MaxKeys)
}

func (op *SetPolicy) decode(d *codec.Decoder) {
	*op = SetPolicy{Prefix: d.String(maxBlob), RetentionMs: d.Int(), MaxBytes: d.Int(), MaxKeys: d.Int()}
}

func (op *SetPolicy) fingerprint(e *codec.Encoder) { op.encode(e) }

// apply works in a full store, because a shorter retention is how that shrinks.
func (op *SetPolicy) apply(b *Batch) Decision {
	if known := b.answerFromRecord(); known != nil {
		return *known
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	p, exists := b.s.policies.Get(op.Prefix)
	if !exists {
		p = Policy{Prefix: op.Prefix, Forgotten: b.s.TreeForgotten(op.Prefix)}
	}
	var names []string
	set := func(name string, field *int64, to int64) {
		if to != KeepSetting {
			*field, names = to, append(names, fmt.Sprintf("%s=%d", name, to))
		}
	}
	set("retentionMs", &p.RetentionMs, op.RetentionMs)
	set("maxBytes", &p.MaxBytes, op.MaxBytes)
	set("maxKeys", &p.MaxKeys, op.MaxKeys)
	if !exists && !p.isEmpty() && b.s.policies.Len() >= MaxPolicies {
		return *b.refuseLimit("policies", MaxPolicies)
	}
	b.putPolicy(p)
	d := Decision{Op: KindSetPolicy, Outcome: OutcomeApplied, Code: PolicySet, Resource: op.Prefix, Revision: b.nextRevision()}
	b.recordRequest(Record{Verdict: VerdictApplied, Revision: d.Revision})
	event := d
	event.Names = names
	b.addRequestEvent(event)
	return d
}

// putPolicy adds, replaces or removes a policy, and starts or stops the sweeps that follow from that.
func (d *draft) putPolicy(p Policy) {
	old, existed := d.s.policies.Get(p.Prefix)
	if !p.hasQuota() {
		p.LockBytes, p.RolloutBytes = 0, 0
		d.s.removeSweep(TaskCountRollouts, rolloutsPrefix+p.Prefix)
		d.s.removeSweep(TaskCountLocks, p.Prefix)
	}
	if p.isEmpty() {
		d.s.policies.Delete(p.Prefix)
		d.s.removeSweep(TaskCountKeys, p.Prefix)
	} else {
		d.s.policies.Set(p.Prefix, p)
	}
	if !existed && !p.isEmpty() {
		d.startSweep(TaskCountKeys, p.Prefix)
	}
	if !old.hasQuota() && p.hasQuota() {
		d.startSweep(TaskCountLocks, p.Prefix)
		d.startSweep(TaskCountRollouts, rolloutsPrefix+p.Prefix)
	}
	if old.RetentionMs != p.RetentionMs {
		d.startSweep(TaskReschedule, p.Prefix)
	}
}
