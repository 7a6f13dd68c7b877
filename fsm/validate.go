package fsm

import (
	"fmt"
	"strings"
)

// InvalidError says which field of a request is wrong, and why.
type InvalidError struct{ Field, Problem string }

// Error returns the field and the problem.
func (e *InvalidError) Error() string { return e.Field + ": " + e.Problem }

func invalid(field, format string, args ...any) error {
	return &InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)}
}

// Validate checks everything about c that does not depend on the state. It returns an
// *InvalidError or nil. Node.Propose of package cluster calls it, and the leader does so before a
// command goes into its log. Apply relies on that: an invalid command in the log could stop every
// node.
func Validate(c *Command) error {
	if err := validateRequest(c.Request, c.Op); err != nil {
		return err
	}
	return c.Op.validate()
}

func validateRequest(r Request, op Op) error {
	if t := op.traits(); t.byCluster && t.scope == "" { // it has no request
		return nil
	}
	if r.ID == "" {
		if _, sequence := TokenAndSequence(op); sequence == 0 {
			return invalid("requestId", "is empty")
		}
	} else if problem := requestIDProblem(r.ID); problem != "" {
		return invalid("requestId", "%s", problem)
	}
	if r.Base > MaxNumber {
		return invalid("requestBase", "is above %d", uint64(MaxNumber))
	}
	if len(r.Reason) > MaxReasonBytes {
		return invalid("changeReason", "is longer than %d bytes", MaxReasonBytes)
	}
	if len(r.Author) > MaxReasonBytes || len(r.Credential) > MaxPrincipalBytes {
		return invalid("author", "is longer than %d bytes", MaxReasonBytes)
	}
	return nil
}

func validateToken(resource string, token uint64) error {
	if token == 0 || token > MaxNumber {
		return invalid("token", "must be 1 to %d", uint64(MaxNumber))
	}
	return validateResource("resource", resource)
}

// requestIDProblem says what is wrong with a request ID, or returns "". A request ID is 1 to
// MaxRequestIDBytes visible ASCII characters.
func requestIDProblem(id string) string {
	if id == "" || len(id) > MaxRequestIDBytes {
		return "must be 1 to 128 characters"
	}
	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return "must be visible ASCII"
		}
	}
	return ""
}

// ContentTypeProblem says what is wrong with a content type, or returns "". It must be 1 to
// MaxContentTypeBytes bytes of visible ASCII.
func ContentTypeProblem(text string) string {
	switch {
	case text == "" || len(text) > MaxContentTypeBytes:
		return "must be 1 to 256 bytes"
	case strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }):
		return "must be visible ASCII"
	}
	return ""
}

// validateWrite checks a put, delete or check.
func validateWrite(op Op) error {
	key, condition := keyAndCondition(op)
	token, sequence := TokenAndSequence(op)
	switch op := op.(type) {
	case *Put:
		if len(op.Value) > MaxValueBytes {
			return invalid("value", "is longer than %d bytes", MaxValueBytes)
		}
		if len(op.ContentType) > MaxContentTypeBytes {
			return invalid("contentType", "is longer than %d bytes", MaxContentTypeBytes)
		}
		if len(op.ValueKind) > MaxKindBytes {
			return invalid("kind", "is longer than %d bytes", MaxKindBytes)
		}
	case *Check:
		if condition == (Condition{}) {
			return invalid("check", "has no condition")
		}
	}
	if problem := KeyProblem(key); problem != "" {
		return invalid("key", "%s", problem)
	}
	if token > MaxNumber || sequence > MaxNumber || condition.Revision > MaxNumber {
		return invalid("number", "is above %d", uint64(MaxNumber))
	}
	if condition.Absent && (condition.Exists || condition.Revision != 0) {
		return invalid("condition", "asks for a key that exists and does not")
	}
	if sequence != 0 && token == 0 {
		return invalid("sequence", "needs a token")
	}
	return nil
}

// ValidateTTL returns an *InvalidError if a lease is too short, or longer than mostMs.
func ValidateTTL(ms, mostMs int64) error {
	if ms < MinTTLMs || ms > mostMs {
		return invalid("ttlMs", "must be %d to %d", MinTTLMs, mostMs)
	}
	return nil
}

func validateLease(resource, leaseID string) error {
	if problem := requestIDProblem(leaseID); problem != "" {
		return invalid("leaseId", "%s", problem)
	}
	return validateResource("resource", resource)
}

func validateResource(field, resource string) error {
	if problem := ResourceProblem(resource); problem != "" {
		return invalid(field, "%s", problem)
	}
	return nil
}
