package fsm

import (
	"math"
	"strings"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Acquire asks for a lock.
type Acquire struct {
	Resource string
	Holder   string
	LeaseID  string // a new random ID, made by the node that the caller is connected to
	Node     string // the name of that node
	TTLMs    int64
	WaitMs   int64 // how long the request may wait for the lock; 0 for not at all
	Mode     Mode
	IfToken  uint64 // grant the lock only if nobody had it since this token; 0 for no condition

	// Delegates are other principals who may use the token and the lease, at most MaxDelegates.
	Delegates []string

	// The other fields need Level2.

	// Slots asks for the lowest free one of so many slots of Resource, see SlotResource. 0 asks for
	// Resource itself.
	Slots int64

	// Put writes a key that is deleted when the lease ends, see LeaseKey. It may be nil. With Slots,
	// it names the key in slot 0.
	Put *Put

	// Replace makes it a put with a TTL. At Level2 that takes the place of a lease on the same resource that
	// has Replace too, unless somebody waits. From Level3 on it takes no lock, see Lifetime.
	Replace bool
}

// Kind returns KindAcquire.
func (*Acquire) Kind() Kind { return KindAcquire }

func (op *Acquire) traits() traits {
	if op.Put != nil {
		return traits{level: Level2, scope: op.Resource, write: op.Put, leased: true}
	}
	if op.Slots != 0 {
		return byClient(Level2, op.Resource)
	}
	return byClient(Level1, op.Resource)
}

func (op *Acquire) needs(_ *Request, to []Need) []Need {
	to = append(to, Need{RightLock, op.Resource})
	switch {
	case op.Put == nil:
		return to
	case op.Slots > 0:
		return append(to, Need{RightWrite, op.Resource})
	}
	return append(to, Need{RightWrite, op.Put.Key})
}

func (op *Acquire) validate() error {
	if op.Holder == "" || len(op.Holder) > MaxHolderBytes || strings.ContainsFunc(op.Holder, isControl) {
		return invalid("holder", "must be 1 to %d bytes without control characters", MaxHolderBytes)
	}
	if err := ValidateTTL(op.TTLMs, EndlessTTLMs); err != nil {
		return err
	}
	if op.WaitMs < 0 || op.WaitMs > MaxWaitMs {
		return invalid("waitMs", "must be 0 to %d", MaxWaitMs)
	}
	if op.IfToken > MaxNumber {
		return invalid("ifToken", "is above %d", uint64(MaxNumber))
	}
	if op.IfToken != 0 && op.WaitMs != 0 {
		return invalid("ifToken", "cannot wait: whoever is waited for would end the continuity")
	}
	if len(op.Delegates) > MaxDelegates {
		return invalid("delegates", "are more than %d", MaxDelegates)
	}
	for _, name := range op.Delegates {
		if problem := PrincipalProblem(name); problem != "" {
			return invalid("delegates", "%s", problem)
		}
	}
	if err := validateLease(op.Resource, op.LeaseID); err != nil {
		return err
	}
	if err := op.validateSlots(); err != nil {
		return err
	}
	return op.validateKey()
}

func (op *Acquire) encode(e *codec.Encoder) {
	e.String(op.Resource)
	e.String(op.Holder)
	e.String(op.LeaseID)
	e.String(op.Node)
	e.Int(op.TTLMs)
	e.Int(op.WaitMs)
	e.Byte(byte(op.Mode))
	e.Uint(op.IfToken)
	EncodeStrings(e, op.Delegates)
	op.encodeLevel2(e, (*Put).encodeLevel1)
}

// encodeLevel2 appends nothing to an acquire of Level1, whose bytes must stay as they are.
func (op *Acquire) encodeLevel2(e *codec.Encoder, encodePut func(*Put, *codec.Encoder)) {
	if LevelOf(op) == Level1 {
		return
	}
	e.Int(op.Slots)
	e.Bool(op.Put != nil)
	if op.Put != nil {
		e.Bool(op.Replace)
		encodePut(op.Put, e)
	}
}

func (op *Acquire) decode(d *codec.Decoder) {
	*op = Acquire{
		Resource: d.String(maxBlob), Holder: d.String(maxBlob), LeaseID: d.String(maxBlob), Node: d.String(maxBlob),
		TTLMs: d.Int(), WaitMs: d.Int(), Mode: Mode(d.Byte()), IfToken: d.Uint(),
		Delegates: DecodeStrings(d, maxBlob),
	}
	if op.Mode > ModeWrite {
		d.Fail(codec.ErrCanonical)
	}
	if !d.More() {
		return
	}
	if op.Slots = d.Int(); d.Bool() {
		op.Replace, op.Put = d.Bool(), new(Put)
		op.Put.decodeLevel1(d)
	}
	if LevelOf(op) == Level1 {
		d.Fail(codec.ErrCanonical)
	}
}

func (op *Acquire) fingerprint(e *codec.Encoder) {
	e.String(op.Resource)
	e.String(op.Holder)
	e.Int(op.TTLMs)
	e.Byte(byte(op.Mode))
	e.Uint(op.IfToken)
	EncodeStrings(e, op.Delegates)
	op.encodeLevel2(e, (*Put).fingerprint)
}

// apply grants the lock, lets the request wait for it, or says who has it.
func (op *Acquire) apply(b *Batch) Decision {
	if f := b.s.lockOf(Wait{op.Resource, b.id}); f != nil {
		return b.replayGrant(op.Resource, f)
	}
	if w := b.s.Waiter(op.Resource, b.id); w != nil && b.isResend(w.Fingerprint) {
		return op.continueWait(b, w)
	}
	record, refusal := b.checkRequest()
	if refusal != nil {
		return *refusal
	}
	if record != nil && record.Verdict != VerdictApplied { // the condition of its key has failed
		return record.replay()
	}
	if record != nil && op.Replace {
		return op.replayPutWithTTL(b.s, record)
	}
	if record != nil { // it had the lock, and its lease has ended
		return *b.refuseEndedLease(b.s.Fence(op.Resource), record)
	}
	if refusal := b.checkReportOwner(b.caller.Name, op.Resource); refusal != nil {
		return *refusal
	}
	if op.Replace && b.s.level >= Level3 {
		return op.putWithTTL(b)
	}
	if resource := op.freeResource(b); resource != "" {
		return op.grant(b, resource)
	}
	if op.WaitMs > 0 {
		return op.joinQueue(b)
	}
	in, _ := b.s.findBlocker(op.Resource)
	return *b.refuseHeld(in)
}

// freeResource returns the resource whose lock a new acquire can have now, or "".
func (op *Acquire) freeResource(b *Batch) string {
	if c := op.slotChoice(b); c != nil {
		return b.s.freeSlot(c, math.MaxUint64)
	}
	if _, blocked := b.s.findBlocker(op.Resource); blocked && !op.replaces(b.s) {
		return ""
	}
	return op.Resource
}

// grant gives a new acquire the lock of a free resource, unless a condition or a limit refuses it.
func (op *Acquire) grant(b *Batch, resource string) Decision {
	f, w, key, choice := b.s.Fence(resource), op.waiter(b), op.leaseKey(b), op.slotChoice(b)
	if refusal := op.checkContinuity(b, f); refusal != nil {
		return *refusal
	}
	if refusal := b.checkLeaseValue(key, w, resource); refusal != nil {
		return *refusal
	}
	if refusal := b.checkLockLimits(w); refusal != nil {
		return *refusal
	}
	if refusal := b.checkAcquireQuota(resource, 0); refusal != nil {
		return *refusal
	}
	if refusal := b.checkAcquireSize(resource, w, key, choice, f.invalidTokensSize(b.s.clockMs)); refusal != nil {
		return *refusal
	}
	if op.Put != nil {
		if refusal := b.checkCondition(op.Put); refusal != nil {
			return b.recordRefusal(refusal)
		}
	}
	if refusal := b.checkReplacedValue(key, w, resource); refusal != nil { // a failed condition is the better reason
		return *refusal
	}
	if f != nil && f.Lock != nil { // op replaces it
		b.s.removeLeaseKey(b.s.acquireOf(f))
		b.addEffectEvent(b.release(f))
	}
	b.s.setLeaseKey(key)
	b.s.slotChoices.set(choice)
	d := b.grantLock(w, resource, op.IfToken != 0)
	b.addRequestEvent(d)
	b.serveSharers(resource)
	return d
}

// waiter returns the acquire as it would wait, without a deadline and a place in the queue.
func (op *Acquire) waiter(b *Batch) *Waiter {
	w := &Waiter{
		Resource: op.Resource, RequestID: b.id, Fingerprint: b.cmd.Request.Fingerprint,
		Holder: op.Holder, LeaseID: op.LeaseID, TTLMs: op.TTLMs, Mode: op.Mode, Delegates: op.Delegates,
	}
	w.setCaller(b)
	return w
}

// setCaller notes who sent the newest copy of the acquire.
func (w *Waiter) setCaller(b *Batch) {
	w.Principal, w.Credential, w.Issued = b.caller.Name, "", 0
	if w.Principal != "" {
		w.Credential, w.Issued = b.cmd.Request.Credential, b.cmd.Request.Issued
	}
}

// replayGrant answers a request with the ID of the acquire for resource that holds the lock of f.
func (b *Batch) replayGrant(resource string, f *Fence) Decision {
	if !b.isResend(f.Lock.Fingerprint) {
		return *b.refuse(RequestMismatch)
	}
	b.s.removeAbsence(Wait{resource, b.id})
	if refusal := b.confirmGrant(f); refusal != nil {
		refusal.Applied = &Applied{Revision: f.Lock.Revision, Token: f.Lock.Token}
		return *refusal
	}
	return grantDecision(b.s.Fence(f.Resource), OutcomeReplayed, b.s.clockMs)
}

// grantDecision returns the decision that granted the lock of f, with the time that is left now.
func grantDecision(f *Fence, outcome Outcome, clockMs int64) Decision {
	l := f.Lock
	return Decision{
		Op: KindAcquire, Outcome: outcome, Code: Granted, Resource: f.Resource, Revision: l.Revision,
		Token: l.Token, MaxToken: f.MaxToken, Issued: f.Issued, Holder: l.Holder, LeaseID: l.LeaseID, TTLMs: l.TTLMs,
		DeadlineMs: l.DeadlineMs, RemainingMs: remaining(l.DeadlineMs, clockMs), Mode: l.Mode, Continuity: l.Continuity,
	}
}

// blocker is why a resource cannot be locked now: a lock that is held, or a waiter that came
// earlier.
type blocker struct {
	resource    string
	holder      string
	remainingMs int64
	token       uint64 // 0 for a waiter
}

// findBlocker returns the lock that overlaps resource, or else the first waiter that does. Nobody
// overtakes a waiter. Otherwise a lock on a/ would never be granted while locks on keys under it
// come and go.
func (s *State) findBlocker(resource string) (blocker, bool) {
	if f := s.overlappingLock(resource); f != nil {
		return blocker{f.Resource, f.Lock.Holder, remaining(f.Lock.DeadlineMs, s.clockMs), f.Lock.Token}, true
	}
	first := s.firstWaiterFor(resource)
	if first == nil {
		return blocker{}, false
	}
	return blocker{resource: first.Resource, holder: first.Holder, remainingMs: remaining(first.DeadlineMs, s.clockMs)}, true
}

func (d *draft) refuseHeld(in blocker) *Decision {
	refusal := d.refuse(LockHeld)
	refusal.Key, refusal.Holder, refusal.RemainingMs, refusal.Token = in.resource, in.holder, in.remainingMs, in.token
	return refusal
}

// refuseEndedLease answers an acquire that had the lock, as r records, and has lost it since.
func (d *draft) refuseEndedLease(f *Fence, r *Record) *Decision {
	refusal := d.refuseNotHolder(f)
	refusal.Token, refusal.Applied = r.Token, &Applied{Revision: r.Revision, Token: r.Token}
	return refusal
}

// checkContinuity checks IfToken. It refuses if anybody else was issued a token for the resource,
// or for one that overlaps it, since the caller got IfToken.
func (op *Acquire) checkContinuity(b *Batch, f *Fence) *Decision {
	if op.IfToken == 0 {
		return nil
	}
	own, newest := uint64(0), uint64(0)
	if f != nil {
		own, newest = f.Issued, max(f.Issued, f.IssuedUnder)
	}
	rules := b.s.tokenRules(op.Resource)
	for _, over := range rules.fences {
		newest = max(newest, over.Issued)
	}
	if own == op.IfToken && newest == op.IfToken {
		return nil
	}
	refusal := b.refuse(StaleOwner)
	refusal.Token, refusal.MaxToken, refusal.EnforcedBy, refusal.Issued = op.IfToken, rules.enforced, rules.enforcedBy, newest
	return refusal
}
