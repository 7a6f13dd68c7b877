package terraform

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/randomid"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// shortTTLMs is the lease of a lock that lasts for only one request.
const shortTTLMs = 30_000

// HeldError says that somebody else holds the lock.
type HeldError struct{ Document []byte }

// Error says that the state is locked.
func (e *HeldError) Error() string { return "the state is locked" }

// Lock gives the lock to the run that sent this lock document, or returns a *HeldError.
func (b Backend) Lock(ctx context.Context, body []byte, ttlMs int64) (Result, error) {
	r, err := parseDocument(body)
	if err != nil {
		return Result{}, err
	}
	s, err := b.Store.Read(ctx)
	if err != nil {
		return Result{}, err
	}
	switch f := s.Fence(b.Resource); {
	case b.holds(r, f):
		r.Token = f.Lock.Token
		return b.recordRun(ctx, r, body, f.Lock.LeaseID)
	case f != nil && f.Lock != nil:
		return Result{}, b.heldBy(s, f.Lock.Holder, b.Resource)
	case b.readLocks(s).find(r.ID).Token != 0:
		return Result{}, ErrLockEnded // nobody would release a lock that a late copy has taken
	}
	d, err := b.acquire(ctx, s, r, ttlMs)
	if d.Code == fsm.LockHeld {
		return Result{}, b.heldBy(s, d.Holder, d.Key)
	}
	if err != nil {
		return Result{}, err
	}
	r.Token = d.Token
	return b.recordRun(ctx, r, body, d.LeaseID)
}

// holds reports whether r has the lock of f, and the caller is the principal that took it.
func (b Backend) holds(r run, f *fsm.Fence) bool {
	return f != nil && f.Lock != nil && b.owns(r, f.Tokens[len(f.Tokens)-1])
}

// owns reports whether t was issued to r, and to the principal that calls.
func (b Backend) owns(r run, t fsm.IssuedToken) bool {
	owner, caller := t.Principal, b.Request.Author
	return t.Holder == r.holder() && (owner == caller || owner == "" || caller == "") // without access control there are no names
}

// acquire asks for the lock. All copies of a request use the same request ID, so they get the same
// lock. s is a state of the store in which r had not had the lock yet.
func (b Backend) acquire(ctx context.Context, s *fsm.State, r run, ttlMs int64) (fsm.Decision, error) {
	b.Request.ID, b.Request.Reason = fmt.Sprintf("%x", sha256.Sum256([]byte(r.ID))), ""
	if !b.Request.HasBase {
		b.Request.Base, b.Request.HasBase = s.Revision(), true
	}
	d, err := b.decide(ctx, &fsm.Acquire{Resource: b.Resource, Holder: r.holder(), LeaseID: randomid.New(), TTLMs: ttlMs})
	if d.Code == fsm.NotHolder {
		return d, ErrLockEnded
	}
	return d, err
}

// recordRun adds the run that holds the lock to the list, unless it is there already.
func (b Backend) recordRun(ctx context.Context, r run, body []byte, leaseID string) (Result, error) {
	s, err := b.Store.Read(ctx)
	if err != nil {
		return Result{}, errors.Join(ErrUnfinished, err)
	}
	locks := b.readLocks(s)
	if locks.find(r.ID).Token == r.Token {
		return Result{Token: r.Token}, nil
	}
	// If the list was copied from another store, its tokens may be issued again here.
	earlier := slices.DeleteFunc(locks.Runs, func(other run) bool { return other.Token >= r.Token })
	locks = lockList{Runs: prepend(r, earlier, listLength(s, keptLocks)), Document: string(body)}
	err = b.propose(ctx, b.txn(r.Token, putJSON(b.locksKey(), locks, fsm.Condition{})))
	if err == nil {
		return Result{Changed: true, Token: r.Token}, nil
	}
	if isFinal(err) && b.release(ctx, leaseID) == nil { // the tool won't unlock after a failed LOCK
		return Result{}, err
	}
	return Result{}, errors.Join(ErrUnfinished, err)
}

// heldBy describes the holder of a lock on resource to the tools. If its own document is not in s,
// heldBy makes one from its name.
func (b Backend) heldBy(s *fsm.State, holder, resource string) *HeldError {
	if locks := b.readLocks(s); len(locks.Runs) > 0 && locks.Runs[0].holder() == holder {
		return &HeldError{[]byte(locks.Document)}
	}
	r := parseHolder(holder)
	d := document{ID: r.ID, Who: r.Who, Path: resource}
	if r.ID == "" { // the tools only wait for a lock that has an ID
		d.ID, d.Info = "none", "Another program has this lock. See: "+shell.Command("fencekv locks show %s", resource)
	}
	body, _ := json.Marshal(d)
	return &HeldError{body}
}

// release ends a lease, if it still runs.
func (b Backend) release(ctx context.Context, leaseID string) error {
	err := b.propose(ctx, &fsm.Release{Resource: b.Resource, LeaseID: leaseID})
	if refusalCode(err) == fsm.NotHolder {
		return nil
	}
	return err
}

// underLock runs change under a short lock. If the cluster fails, the lock stays for a resend of
// the request, or until its lease ends.
func (b Backend) underLock(ctx context.Context, s *fsm.State, who string, change func(run) (Result, error)) (Result, error) {
	r := run{ID: b.Request.ID, Who: who}
	d, err := b.acquire(ctx, s, r, shortTTLMs)
	if errors.Is(err, ErrLockEnded) {
		return Result{}, ErrTriedBefore
	}
	if err != nil {
		return Result{}, err
	}
	r.Token = d.Token
	result, err := change(r)
	if err == nil || isFinal(err) {
		b.release(ctx, d.LeaseID) // if this fails, the lease ends soon
	}
	return result, err
}

// isFinal reports whether a resend would fail like this too.
func isFinal(err error) bool {
	if refused, ok := errors.AsType[*schema.Error](err); ok {
		return refused.Reason != schema.Busy
	}
	if _, ok := errors.AsType[*fsm.InvalidError](err); ok {
		return true
	}
	return refusalCode(err) != "" || errors.Is(err, ErrNoVersion) || errors.Is(err, ErrDamaged)
}
