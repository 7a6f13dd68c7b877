package client

import (
	"errors"
	"fmt"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Problem is a node's answer to a call that failed. It has a code and the reasons, for example who
// holds the lock. Reasons that do not apply are zero. Every refusal, such as a StaleOwnerError,
// contains a Problem.
//
// Use Code and not Detail to decide what to do, because Detail may change. If Applied is set, an
// earlier try of the call took effect.
type Problem = wire.Problem

// Code identifies a decision or an error. The constants are in package httpapi/wire, and
// docs/reference/errors.md explains each one.
type Code = wire.Code

// CodeOf returns the code of the Problem inside err. It returns "" if no node answered with one.
func CodeOf(err error) Code {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Code
	}
	return ""
}

// UnknownError means that a call was sent, but its outcome is not known. It may have taken effect,
// or may still do so. To find out:
//
//   - Make the same call again with Resend. It takes effect at most once.
//   - Look the request up with Client.RequestFate.
//   - Make sure that it never takes effect with Client.Seal, before you do something else instead.
type UnknownError struct {
	RequestID   string  // of the call; empty if it had none
	RequestBase *uint64 // what Client.Seal needs; nil if the call had none
	Scope       string  // what Client.Seal needs; empty if the call can't be sealed
	Endpoint    string  // where the last try went
	// Err says how the last try ended. It can be a refusal, because refusing the last try does not
	// always mean that an earlier one had no effect.
	Err error

	store string // that RequestBase comes from
}

func (e *UnknownError) Error() string {
	why := fmt.Sprint(e.Err)
	if p, ok := errors.AsType[*Problem](e.Err); ok && p.Outcome != wire.Unknown {
		why = "the last try got " + string(p.Code) // its text may say that nothing changed, but the node knows only that try
	}
	if e.RequestID == "" {
		return fmt.Sprintf("outcome unknown: %s: %s", e.Endpoint, why)
	}
	return fmt.Sprintf("outcome of request %s unknown: %s: %s", e.RequestID, e.Endpoint, why)
}

// Unwrap returns Err.
func (e *UnknownError) Unwrap() error { return e.Err }

// Resend returns an option for sending the failed Put, Delete or Txn again as the same request.
// Repeat the call with the same arguments. Only the token may differ. If the resend does not settle
// the outcome, it returns an UnknownError again.
func (e *UnknownError) Resend() WriteOption {
	return func(o *writeOptions) {
		o.requestID, o.requestBase, o.store, o.resent = e.RequestID, e.RequestBase, e.store, true
	}
}

// UnavailableError means that no node could decide on the call in time, for example because the
// cluster has no leader. The call did not take effect and never will, so it is safe to call again.
type UnavailableError struct {
	Endpoint string // where the last try went; if that node is down, one that reported no_leader
	Err      error  // how that try ended
}

func (e *UnavailableError) Error() string {
	if errors.Is(e.Err, nodes.ErrSplit) {
		return e.Err.Error()
	}
	return fmt.Sprintf("no response from %s: %v", e.Endpoint, e.Err)
}

// Unwrap returns Err.
func (e *UnavailableError) Unwrap() error { return e.Err }

// LeaseLostError means that somebody else may hold the lock now. Stop the work. You get it from
// context.Cause when the context of a Lease has ended.
type LeaseLostError struct {
	Resource string
	Token    uint64
	// Err is the store's answer if it has refused to renew the lease, for example a *NotHolderError if the
	// lease is over. Otherwise Err says why the lease could not be renewed in time.
	Err error
}

func (e *LeaseLostError) Error() string {
	return fmt.Sprintf("lease of %q with token %d is lost: %v", e.Resource, e.Token, e.Err)
}

// Unwrap returns Err.
func (e *LeaseLostError) Unwrap() error { return e.Err }

// ErrReleased is what context.Cause returns for the context of a Lease after Release.
var ErrReleased = errors.New("lease released")

// ErrMaxRuntime is the Err of a LeaseLostError after LockOptions.MaxRuntime.
var ErrMaxRuntime = errors.New("the maximum run time is over")

// The errors below are refusals: nothing changed, unless Applied says that an earlier try took
// effect. They contain the Problem, so its fields can be read directly. Each comment names the
// fields that say more.

// StaleOwnerError means that somebody else got the lock after you. Stop the work, take the lock
// again, and read before you write. EnforcedBy says who got the lock and when. Applied is set if an
// earlier try of this very write took effect.
type StaleOwnerError struct{ *Problem }

// TokenRequiredError means that a lock covers the key, so a write needs its token. Take the lock,
// and pass Lease.Fence to the write. Resource is what the lock covers, and EnforcedBy says who
// holds or held it.
type TokenRequiredError struct{ *Problem }

// TokenRetiredError means that the lock of the token was released, or that its lease ended with
// a key or more than a day ago. Take the lock again.
type TokenRetiredError struct{ *Problem }

// TokenNotIssuedError means that the token belongs to a lock that does not cover the key, or that
// ended long ago. Lock the key itself, or a prefix of it that ends in a slash. IssuedFor is what
// the token's lock covers, if the store still knows it.
type TokenNotIssuedError struct{ *Problem }

// NotHolderError means that the lease is over, or that it never was yours. Stop the work that was
// done under it. Holder says who holds the lock now.
type NotHolderError struct{ *Problem }

// LockHeldError means that somebody else has the lock or one that overlaps it, or is waiting for
// it. Try again later, or set LockOptions.Wait. Holder says who it is, and RemainingMs how long
// their lease lasts if they don't renew it.
type LockHeldError struct{ *Problem }

// RevisionMismatchError means that a key was not in the state that your condition asks for, usually
// because somebody else has changed it. Read it again, and decide again. Current is its revision,
// or 0 if it does not exist. In a transaction, Key says which key it is and FailedOp which
// operation.
type RevisionMismatchError struct{ *Problem }

// NotFoundError means that the key, lock, request or member does not exist. Code says which of
// them.
type NotFoundError struct{ *Problem }

// CompactedError means that the store no longer keeps the revision that you asked for, or that
// another cluster has replaced the one that it came from. Read the current state instead. To watch,
// list the keys again and watch from the revision of the list.
type CompactedError struct{ *Problem }

// RequestMismatchError means that your RequestID was already used for a different operation. Use a
// new ID for each operation.
type RequestMismatchError struct{ *Problem }

// RequestSealedError means that Client.Seal has ruled this request out. It never took effect and
// never will. If you still want the change, make it with a new request ID.
type RequestSealedError struct{ *Problem }

// RequestExpiredError means that the request was first sent so long ago that the store may have
// forgotten it. It did not run now, but it may have taken effect then. Read the current state, and
// decide whether to make the change with a new request ID.
type RequestExpiredError struct{ *Problem }

// SequenceError means that the number given with Sequence is out of order. Expected is the next
// number. If Code is wire.CodeSequenceGap, send the missing writes first. If it is
// wire.CodeSequencePassed, a later write was already applied. This one may have been applied before
// it, so read the key to find out.
type SequenceError struct{ *Problem }

// LimitError means that the call would exceed a limit of the store. Limit is the name of the limit,
// and Bound its value. Ask for less, or have an administrator raise the limit.
type LimitError struct{ *Problem }

// SchemaError means that the value does not match the JSON Schema of its key. Violations says
// where. Schema is the key of the schema. If Code is wire.CodeSchemaInvalid, the schema itself is
// broken.
type SchemaError struct{ *Problem }

// Unwrap returns the Problem, so that errors.As finds it in each of these types.
func (e *StaleOwnerError) Unwrap() error       { return e.Problem }
func (e *TokenRequiredError) Unwrap() error    { return e.Problem }
func (e *TokenRetiredError) Unwrap() error     { return e.Problem }
func (e *TokenNotIssuedError) Unwrap() error   { return e.Problem }
func (e *NotHolderError) Unwrap() error        { return e.Problem }
func (e *LockHeldError) Unwrap() error         { return e.Problem }
func (e *RevisionMismatchError) Unwrap() error { return e.Problem }
func (e *NotFoundError) Unwrap() error         { return e.Problem }
func (e *CompactedError) Unwrap() error        { return e.Problem }
func (e *RequestMismatchError) Unwrap() error  { return e.Problem }
func (e *RequestSealedError) Unwrap() error    { return e.Problem }
func (e *RequestExpiredError) Unwrap() error   { return e.Problem }
func (e *SequenceError) Unwrap() error         { return e.Problem }
func (e *LimitError) Unwrap() error            { return e.Problem }
func (e *SchemaError) Unwrap() error           { return e.Problem }

// typedError returns p as the error type for its code. It returns p itself if there is none.
func typedError(p *Problem) error {
	switch p.Code {
	case wire.CodeStaleOwner:
		return &StaleOwnerError{p}
	case wire.CodeTokenRequired:
		return &TokenRequiredError{p}
	case wire.CodeTokenRetired:
		return &TokenRetiredError{p}
	case wire.CodeTokenNotIssued:
		return &TokenNotIssuedError{p}
	case wire.CodeNotHolder:
		return &NotHolderError{p}
	case wire.CodeLockHeld:
		return &LockHeldError{p}
	case wire.CodeRevisionMismatch:
		return &RevisionMismatchError{p}
	case wire.CodeKeyNotFound, wire.CodeLockNotFound, wire.CodeRequestNotFound, wire.CodeMemberNotFound:
		return &NotFoundError{p}
	case wire.CodeCompacted:
		return &CompactedError{p}
	case wire.CodeRequestMismatch:
		return &RequestMismatchError{p}
	case wire.CodeRequestSealed:
		return &RequestSealedError{p}
	case wire.CodeRequestExpired:
		return &RequestExpiredError{p}
	case wire.CodeSequenceGap, wire.CodeSequencePassed:
		return &SequenceError{p}
	case wire.CodeLimitExceeded:
		return &LimitError{p}
	case wire.CodeSchemaViolation, wire.CodeSchemaInvalid:
		return &SchemaError{p}
	}
	return p
}

// coversEarlierTries reports whether a refusal of the last try also means that no earlier try took
// effect or ever will. That holds in three cases:
//
//  1. The store keeps one decision for each request ID, and this is the decision.
//  2. The lease has ended. No copy of the call can bring it back.
//  3. The token is stale, and stays stale. The refusal says so if an earlier try took effect.
//
// Any other refusal, for example of a limit, is only about the last try. An earlier copy may still
// be on its way.
func coversEarlierTries(err error, requestID string) bool {
	rules := rulesOf(err)
	return rules.Has(wire.Conclusive) || rules.Has(wire.Recorded) && requestID != ""
}
