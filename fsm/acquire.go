package fsm

import (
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
}

// Kind returns KindAcquire.
func (*Acquire) Kind() Kind { return KindAcquire }

func (op *Acquire) traits() traits { return byClient(Level1, op.Resource) }

func (op *Acquire) needs(_ *Request, to []Need) []Need {
	return append(to, Need{RightLock, op.Resource})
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
	return validateLease(op.Resource, op.LeaseID)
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
}

func (op *Acquire) fingerprint(e *codec.Encoder) {
	e.String(op.Resource)
	e.String(op.Holder)
	e.Int(op.TTLMs)
	e.Byte(byte(op.Mode))
	e.Uint(op.IfToken)
	EncodeStrings(e, op.Delegates)
}

// apply grants the lock, lets the request wait for it, or says who has it.
func (op *Acquire) apply(b *Batch) Decision {
	f := b.s.Fence(op.Resource)
	if f != nil && f.Lock != nil && f.Lock.RequestID == b.id {
		return b.replayGrant(f)
	}
	if w := b.s.Waiter(op.Resource, b.id); w != nil && b.isResend(w.Fingerprint) {
		return op.continueWait(b, w)
	}
	record, refusal := b.checkRequest()
	if refusal != nil {
		return *refusal
	}
	if record != nil { // it had the lock, and its lease has ended
		return *b.refuseEndedLease(f, record)
	}
	if in, blocked := b.s.findBlocker(op.Resource); blocked {
		if op.WaitMs > 0 {
			return op.joinQueue(b)
		}
		return *b.refuseHeld(in)
	}
	if refusal := op.checkContinuity(b, f); refusal != nil {
		return *refusal
	}
	w := op.waiter(b)
	if refusal := b.checkLockLimits(w, w.Size()-f.invalidTokensSize(b.s.clockMs)); refusal != nil {
		return *refusal
	}
	d := b.grantLock(w, op.IfToken != 0)
	b.addRequestEvent(d)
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

// replayGrant answers a request with the ID of the acquire that holds the lock.
func (b *Batch) replayGrant(f *Fence) Decision {
	if !b.isResend(f.Lock.Fingerprint) {
		return *b.refuse(RequestMismatch)
	}
	b.s.removeAbsence(Wait{f.Resource, b.id})
	return grantDecision(f, OutcomeReplayed, b.s.clockMs)
}

// grantDecision returns the decision that granted the lock of f, with the time that is left now.
func grantDecision(f *Fence, outcome Outcome, clockMs int64) Decision {
	l := f.Lock
	return Decision{
		Op: KindAcquire, Outcome: outcome, Code: Granted, Resource: f.Resource, Revision: l.Revision,
		Token: l.Token, MaxToken: f.MaxToken, Issued: f.Issued, Holder: l.Holder, LeaseID: l.LeaseID, TTLMs: l.TTLMs,
		DeadlineMs: l.DeadlineMs, RemainingMs: l.DeadlineMs - clockMs, Mode: l.Mode, Continuity: l.Continuity,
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
		return blocker{f.Resource, f.Lock.Holder, f.Lock.DeadlineMs - s.clockMs, f.Lock.Token}, true
	}
	var first *Waiter
	for w := range s.overlappingWaiters(resource) {
		if first == nil || w.Order < first.Order {
			first = w
		}
	}
	if first == nil {
		return blocker{}, false
	}
	return blocker{resource: first.Resource, holder: first.Holder, remainingMs: first.DeadlineMs - s.clockMs}, true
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
