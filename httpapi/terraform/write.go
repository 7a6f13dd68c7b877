package terraform

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxSteps limits the transactions of one request. That is enough to upload the largest state a few
// times, if other requests under the same lock get in the way.
const maxSteps = 4 * MaxStateBytes / uploadBytes

// LateError says that a run may not write, because its lock has ended or is not known.
type LateError struct {
	Refusal  fsm.Decision
	StoredAs uint64 // the version that an earlier copy of the request has stored, 0 if none is known
}

// Error says that the lock has ended.
func (e *LateError) Error() string { return ErrLockEnded.Error() }

// Write stores a new version for the run with this lock ID.
func (b Backend) Write(ctx context.Context, lockID string, state []byte) (Result, error) {
	if err := checkID(lockID); err != nil {
		return Result{}, err
	}
	v, err := describe(state)
	if err != nil {
		return Result{}, err
	}
	s, x, err := b.readIndex(ctx)
	if err != nil {
		return Result{}, err
	}
	r := b.readLocks(s).find(lockID)
	v = b.signed(s, v, r)
	b.Request.Reason = "state from " + r.holder() // so the evidence names a refused run
	if err := b.checkRun(ctx, s, r, x.storedAs(v)); err != nil {
		return Result{}, err
	}
	parts, err := compress(state, s.Settings().MaxValue)
	if err != nil {
		return Result{}, err
	}
	v.Folder = folderOf(parts)
	b.deleteUnused(ctx, r.Token, v) // uploads that broke off must not add up
	result, err := b.addVersion(ctx, v, parts)
	if refusalCode(err) == fsm.LimitExceeded {
		b.deleteUnused(ctx, r.Token) // otherwise the store would stay full for everybody
	}
	return result, err
}

// describe returns what the contents of a state say about its version.
func describe(state []byte) (v version, err error) {
	var head struct{ Serial uint64 } // encrypted states have it too
	if !bytes.HasPrefix(bytes.TrimSpace(state), []byte("{")) || json.Unmarshal(state, &head) != nil {
		return v, invalid("body", "is not a state of OpenTofu or Terraform, which is a JSON object")
	}
	v.Serial, v.Size, v.SHA256 = head.Serial, int64(len(state)), fmt.Sprintf("%x", sha256.Sum256(state))
	return v, nil
}

// signed returns v as a version that r writes now.
func (b Backend) signed(s *fsm.State, v version, r run) version {
	v.LockID, v.Token, v.Who = r.ID, r.Token, r.Who
	author, person := s.AuthorOf(b.Request.Author, fsm.Need{Right: fsm.RightWrite, Key: b.Resource})
	v.Author, v.Person = author, wire.Person{ID: person.ID(), Name: person.Name()}
	v.Reason, v.At = b.Request.Reason, wire.FormatTime(time.Now().UnixMilli())
	return v
}

// checkRun refuses a run that may not write in s, and puts the refusal into the evidence. For that
// it proposes a write whose condition can never hold. The store checks the token first.
func (b Backend) checkRun(ctx context.Context, s *fsm.State, r run, storedAs uint64) error {
	probe := b.txn(r.Token, &fsm.Put{Key: b.indexKey(), If: fsm.Condition{Revision: fsm.MaxNumber}})
	for first := range s.Refusals(b.Request, probe) {
		if r.Token != 0 && first.Code == fsm.RevisionMismatch {
			return nil
		}
		break
	}
	err := b.propose(ctx, probe)
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		switch refused.Code {
		case fsm.StaleOwner, fsm.TokenRetired, fsm.TokenNotIssued, fsm.TokenRequired, fsm.RevisionMismatch:
			return &LateError{refused.Decision, storedAs}
		}
	}
	return err
}

// addVersion uploads the parts that are missing, and then switches to v. It plans each step from
// the newest state of the store. So a resend continues where an earlier copy has stopped.
func (b Backend) addVersion(ctx context.Context, v version, parts [][]byte) (Result, error) {
	var refusal error
	for range maxSteps {
		s, x, err := b.readIndex(ctx)
		if err != nil {
			return Result{}, err
		}
		if number := x.storedAs(v); number != 0 {
			return Result{Version: number, Token: v.Token}, nil
		}
		if refusal != nil { // and no other copy of the request was faster
			return Result{}, refusal
		}
		next, ops := x.with(v, listLength(s, keptSums)), b.nextParts(s, v.Folder, parts)
		uploaded := len(ops) == 0
		if uploaded {
			ops = b.switchTo(s, next, x.unchanged)
		}
		switch err := b.propose(ctx, b.txn(v.Token, ops...)); {
		case err == nil && uploaded:
			return Result{Changed: true, Version: next.Versions[0].Version, Token: v.Token}, nil
		case err == nil || isConflict(err):
		case refusalCode(err) != "":
			refusal = err
		default:
			return Result{}, err
		}
	}
	return Result{}, ErrBusy
}

// switchTo returns the transaction that replaces the index. It checks that the new parts still
// exist, because another request may have deleted them as unused.
func (b Backend) switchTo(s *fsm.State, next index, unchanged fsm.Condition) []fsm.Op {
	ops := []fsm.Op{putJSON(b.indexKey(), next, unchanged)}
	f := next.Versions[0].Folder
	for i := range f.Parts {
		ops = append(ops, &fsm.Check{Key: b.partKey(f, i), If: fsm.Condition{Exists: true}})
	}
	return append(ops, b.unusedParts(s, next.Versions)...)
}

// deleteUnused deletes the parts that belong neither to the index nor to a coming version. It may
// fail, because the next switch deletes them too.
func (b Backend) deleteUnused(ctx context.Context, token uint64, coming ...version) {
	s, x, err := b.readIndex(ctx)
	if err != nil {
		return
	}
	if deletes := b.unusedParts(s, append(coming, x.Versions...)); len(deletes) > 0 {
		b.propose(ctx, b.txn(token, append(deletes, &fsm.Check{Key: b.indexKey(), If: x.unchanged})...))
	}
}

// isConflict reports whether another request has changed the keys since a step was planned.
func isConflict(err error) bool {
	return refusalCode(err) == fsm.RevisionMismatch || refusalCode(err) == fsm.KeyNotFound
}

// Delete deletes the Terraform state with all its versions. It takes the lock for that.
func (b Backend) Delete(ctx context.Context) (Result, error) {
	s, err := b.Store.Read(ctx)
	if err != nil || len(b.nextDeletes(s)) == 0 {
		return Result{}, err
	}
	return b.underLock(ctx, s, "delete", func(r run) (Result, error) {
		for range maxSteps {
			s, err := b.Store.Read(ctx)
			if err != nil {
				return Result{}, errors.Join(ErrUnfinished, err)
			}
			deletes := b.nextDeletes(s)
			if len(deletes) == 0 {
				return Result{Changed: true, Token: r.Token}, nil
			}
			if err := b.propose(ctx, b.txn(r.Token, deletes...)); err != nil && !isConflict(err) {
				return Result{}, errors.Join(ErrUnfinished, err)
			}
		}
		return Result{}, ErrUnfinished
	})
}

// nextDeletes returns the deletes for the first keys of the Terraform state. The index sorts before
// the parts, so nobody sees a version without them.
func (b Backend) nextDeletes(s *fsm.State) []fsm.Op {
	return deletesUnder(s, b.Resource, func(string) bool { return true })
}
