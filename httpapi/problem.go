package httpapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
	"github.com/fencekv/fencekv/schema"
)

// problem is an error that says what to answer.
type problem struct {
	code       wire.Code
	field      string // the part of the request that is wrong
	detail     string // default: the text of the code
	facts      wire.Facts
	retryAfter time.Duration
	unknown    bool // the request may have taken effect, or still may
}

// Error returns the code and the detail.
func (p *problem) Error() string { return string(p.code) + ": " + p.detail }

func refuse(code wire.Code) *problem { return &problem{code: code} }

// invalid returns a problem with a field. The text continues a sentence that begins with the
// name of the field.
func invalid(field, format string, args ...any) *problem {
	return &problem{code: wire.CodeInvalidRequest, field: field, detail: field + " " + fmt.Sprintf(format, args...)}
}

func overloaded() *problem {
	return &problem{code: wire.CodeOverloaded, retryAfter: time.Second}
}

// asProblem returns what err means to the caller. It leaves out details that only the
// operator can use. Those are in the log.
func asProblem(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	if refusal, ok := errors.AsType[*admit.Refusal](err); ok {
		return &problem{code: refusal.Code, detail: refusal.Detail, retryAfter: time.Second, facts: wire.Facts{Limit: refusal.Limit, Bound: refusal.Bound}}
	}
	if invalid, ok := errors.AsType[*fsm.InvalidError](err); ok {
		return &problem{code: wire.CodeInvalidRequest, field: invalid.Field, detail: err.Error()}
	}
	if refused, ok := errors.AsType[*schema.Error](err); ok {
		return schemaProblem(refused)
	}
	if failed, ok := errors.AsType[*cluster.Error](err); ok {
		return clusterProblem(failed)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return refuse(wire.CodeNotReady)
	}
	return refuse(wire.CodeInternal)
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

func clusterProblem(e *cluster.Error) *problem {
	if e.Unknown {
		return &problem{code: wire.CodeOutcomeUnknown, unknown: true}
	}
	code, known := codeOfReason[e.Reason]
	if !known {
		return refuse(wire.CodeInternal)
	}
	p := &problem{code: code, retryAfter: e.RetryAfter}
	switch e.Reason {
	case cluster.Conflict, cluster.Forbidden, cluster.BadImage, cluster.NewerImage, cluster.LargeImage, cluster.StorageLow:
		if e.Err != nil { // here the cause is meant for the caller
			p.detail = e.Err.Error()
		}
	}
	return p
}

func schemaProblem(e *schema.Error) *problem {
	p := &problem{code: wire.CodeSchemaViolation, detail: e.Detail}
	switch e.Reason {
	case schema.Busy:
		p = overloaded()
	case schema.Unusable:
		p.code = wire.CodeSchemaInvalid
	}
	p.facts = wire.Facts{Resource: e.Resource, Key: e.Key, Schema: e.Schema, SchemaRevision: e.Revision}
	for _, v := range e.Violations {
		p.facts.Violations = append(p.facts.Violations, wire.Violation(v))
	}
	if e.InTxn {
		p.facts.FailedOp = &e.FailedOp
	}
	return p
}

// truncate shortens text from a caller for the log or an answer.
func truncate(text string) string {
	const most = 128
	if len(text) > most {
		return text[:most]
	}
	return text
}
