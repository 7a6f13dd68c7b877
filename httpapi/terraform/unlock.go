package terraform

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// maxRevokes is how often a force-unlock tries while other programs keep taking the lock.
const maxRevokes = 5

// Unlock ends the lock that body names, and its run can't write afterwards. An empty body names the
// newest lock. The holder releases the lock, and anybody else revokes it. It is no error if the run
// is shut out already.
func (b Backend) Unlock(ctx context.Context, body []byte) (_ Result, err error) {
	var r run
	if len(body) > 0 {
		if r, err = parseDocument(body); err != nil {
			return Result{}, err
		}
	}
	result, err := b.unlock(ctx, r)
	if refusalCode(err) == fsm.NotHolder { // the lease has just ended. If it lapsed, its token is still valid
		result, err = b.unlock(ctx, r)
	}
	switch refusalCode(err) {
	case fsm.NotHolder, fsm.LockChanged, fsm.LockHeld, fsm.StaleOwner: // somebody else was faster
		return Result{}, nil
	}
	return result, err
}

// unlock looks for the token of r and ends it. The lease does not matter for that, because a token
// stays valid when its lease lapses.
func (b Backend) unlock(ctx context.Context, r run) (Result, error) {
	s, err := b.Store.Read(ctx)
	if err != nil {
		return Result{}, err
	}
	forced := r.Who == ""
	if forced && b.hasWiderLock(s) {
		return Result{}, ErrWiderLock
	}
	f := s.Fence(b.Resource)
	tokens := b.validTokens(s, f)
	i := slices.IndexFunc(tokens, func(t fsm.IssuedToken) bool { return r.ID == "" || r.ID == parseHolder(t.Holder).ID })
	if i < 0 {
		if forced && len(tokens) > 0 && b.readLocks(s).find(r.ID).Token == 0 {
			return Result{}, ErrWrongID // a typing error
		}
		return Result{}, nil
	}
	switch t := tokens[i]; {
	case f.Lock != nil && f.Lock.Token != t.Token:
		return Result{}, lockedByOther(r)
	case !b.owns(r, t):
		return b.revoke(ctx, r, t.Token, f.Issued)
	case f.Lock != nil:
		err = b.propose(ctx, &fsm.Release{Resource: b.Resource, LeaseID: f.Lock.LeaseID})
	default:
		err = b.retire(ctx, t)
	}
	return Result{Changed: true, Token: tokens[i].Token}, err
}

// revoke ends the token of somebody else. issued is the newest token of the state. If another program is
// faster and gets a newer one, the old token may stay valid until that program writes. So revoke looks again.
func (b Backend) revoke(ctx context.Context, r run, token, issued uint64) (Result, error) {
	b.Request.Reason = "force-unlock"
	for range maxRevokes {
		err := b.propose(ctx, &fsm.Revoke{Resource: b.Resource, Token: issued, HasToken: true})
		if refusalCode(err) != fsm.LockChanged {
			return Result{Changed: true, Token: token}, err
		}
		s, err := b.Store.Read(ctx)
		if err != nil {
			return Result{}, err
		}
		f := s.Fence(b.Resource)
		if !slices.ContainsFunc(b.validTokens(s, f), func(t fsm.IssuedToken) bool { return t.Token == token }) {
			return Result{}, nil
		}
		if f.Lock != nil {
			return Result{}, lockedByOther(r)
		}
		issued = f.Issued
	}
	return Result{}, ErrBusy
}

// lockedByOther returns the error for r if another program has the lock and has not written yet. Only a
// force-unlock fails. A run that unlocks by itself has finished.
func lockedByOther(r run) error {
	if r.Who == "" {
		return ErrWrongID
	}
	return nil
}

// validTokens returns the tokens of f that can still replace the state, the newest first. f may be nil.
func (b Backend) validTokens(s *fsm.State, f *fsm.Fence) (valid []fsm.IssuedToken) {
	if f == nil {
		return nil
	}
	enforced, _ := s.Enforced(b.Resource)
	for _, t := range slices.Backward(f.Tokens) {
		if t.Token >= enforced && !t.Released && (t.EndMs == 0 || s.ClockMs() < t.EndMs) {
			valid = append(valid, t)
		}
	}
	return valid
}

// retire ends the caller's own token after its lease has lapsed. A release needs a lease, and a revoke
// needs an administrator. So retire takes the lock again, unless somebody else has had it since, and
// releases it at once.
func (b Backend) retire(ctx context.Context, t fsm.IssuedToken) error {
	again := &fsm.Acquire{Resource: b.Resource, Holder: t.Holder, LeaseID: randomid.New(), TTLMs: shortTTLMs, IfToken: t.Token}
	if err := b.propose(ctx, again); err != nil {
		return err
	}
	if err := b.release(ctx, again.LeaseID); err != nil {
		return errors.Join(ErrUnfinished, err)
	}
	return nil
}

// hasWiderLock reports whether a prefix above the state is locked. A force-unlock doesn't end that lock.
func (b Backend) hasWiderLock(s *fsm.State) bool {
	for dir := path.Dir(path.Clean(b.Resource)); dir != "."; dir = path.Dir(dir) {
		if f := s.Fence(dir + "/"); f != nil && f.Lock != nil {
			return true
		}
	}
	return false
}
