// Package problem says what an error or a refusal of the store means to the caller.
package problem

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Problem is an error that says what to answer.
type Problem struct {
	Code       wire.Code
	Field      string // the part of the request that is wrong
	Detail     string // what is wrong, but not what became of the request. Default: the text of the code
	Facts      wire.Facts
	RetryAfter time.Duration
	Unknown    bool // the request may have taken effect, or still may
	Replayed   bool // an earlier copy of the request got this refusal, whose reason may have passed
}

// Error returns the code and the detail.
func (p *Problem) Error() string { return string(p.Code) + ": " + p.Detail }

// New returns a problem that has only the text of its code.
func New(code wire.Code) *Problem { return &Problem{Code: code} }

// Invalid returns a problem with a field. The text continues a sentence that begins with the
// name of the field.
func Invalid(field, format string, args ...any) *Problem {
	return &Problem{Code: wire.CodeInvalidRequest, Field: field, Detail: field + " " + fmt.Sprintf(format, args...)}
}

func overloaded() *Problem {
	return &Problem{Code: wire.CodeOverloaded, RetryAfter: time.Second}
}

// Of returns what err means to the caller. It leaves out details that only the
// operator can use. Those are in the log.
func Of(err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p
	}
	if refusal, ok := errors.AsType[*admit.Refusal](err); ok {
		return &Problem{Code: refusal.Code, Detail: refusal.Detail, RetryAfter: time.Second, Facts: wire.Facts{Limit: refusal.Limit, Bound: refusal.Bound}}
	}
	if invalid, ok := errors.AsType[*fsm.InvalidError](err); ok {
		return &Problem{Code: wire.CodeInvalidRequest, Field: invalid.Field, Detail: err.Error()}
	}
	if refused, ok := errors.AsType[*schema.Error](err); ok {
		return OfSchema(refused)
	}
	if failed, ok := errors.AsType[*cluster.Error](err); ok {
		return OfCluster(failed)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return New(wire.CodeNotReady)
	}
	return New(wire.CodeInternal)
}

var codeOfReason = map[cluster.Reason]wire.Code{
	cluster.NoLeader:     wire.CodeNoLeader,
	cluster.Lost:         wire.CodeNoLeader,
	cluster.NotReady:     wire.CodeNotReady,
	cluster.TimedOut:     wire.CodeNotReady,
	cluster.Overloaded:   wire.CodeOverloaded,
	cluster.Removed:      wire.CodeRemovedFromCluster,
	cluster.NoSuchMember: wire.CodeMemberNotFound,
	cluster.Conflict:     wire.CodeClusterConflict,
	cluster.BadImage:     wire.CodeImageDamaged,
	cluster.NewerImage:   wire.CodeImageNewer,
	cluster.LargeImage:   wire.CodeLimitExceeded,
	cluster.StorageLow:   wire.CodeStorageLow,

	cluster.Unauthenticated: wire.CodeUnauthenticated,
	cluster.Forbidden:       wire.CodeForbidden,
}

// OfCluster returns what a failure of the cluster means to the caller.
func OfCluster(e *cluster.Error) *Problem {
	if e.Unknown {
		return &Problem{Code: wire.CodeOutcomeUnknown, Unknown: true}
	}
	code, known := codeOfReason[e.Reason]
	if !known {
		return New(wire.CodeInternal)
	}
	p := &Problem{Code: code, RetryAfter: e.RetryAfter}
	switch e.Reason {
	case cluster.Conflict, cluster.Forbidden, cluster.BadImage, cluster.NewerImage, cluster.LargeImage, cluster.StorageLow:
		if e.Err != nil { // here the cause is meant for the caller
			p.Detail = e.Err.Error()
		}
	case cluster.NotReady:
		for _, cause := range []error{cluster.ErrStray, cluster.ErrFilesLost} {
			if errors.Is(e, cause) {
				p.Detail = cause.Error()
			}
		}
	}
	return p
}

// OfSchema returns what the refusal of a schema means to the caller.
func OfSchema(e *schema.Error) *Problem {
	p := &Problem{Code: wire.CodeSchemaViolation, Detail: e.Detail}
	switch e.Reason {
	case schema.Busy:
		p = overloaded()
	case schema.Unusable:
		p.Code = wire.CodeSchemaInvalid
	}
	p.Facts = wire.Facts{Resource: e.Resource, Key: e.Key, Schema: e.Schema, SchemaRevision: e.Revision}
	for _, v := range e.Violations {
		p.Facts.Violations = append(p.Facts.Violations, wire.Violation(v))
	}
	if e.InTxn {
		p.Facts.FailedOp = &e.FailedOp
	}
	return p
}

// Truncate shortens text from a caller for the log or an answer.
func Truncate(text string) string {
	const most = 128
	if len(text) > most {
		return text[:most]
	}
	return text
}

// ErrDraining refuses what would keep a node from shutting down.
var ErrDraining = &Problem{Code: wire.CodeNotReady, Detail: "the node is shutting down"}

// WithOutcome returns err if it says whether the command was applied. For any other error
// it returns one that says that nobody knows.
func WithOutcome(err error) error {
	var invalid *fsm.InvalidError
	var failed *cluster.Error
	var refused *schema.Error
	var limited *admit.Refusal
	var p *Problem
	if errors.As(err, &invalid) || errors.As(err, &failed) || errors.As(err, &refused) || errors.As(err, &limited) || errors.As(err, &p) {
		return err
	}
	return &cluster.Error{Reason: cluster.Lost, Unknown: true, Err: err}
}
