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
	switch op := c.Op.(type) {
	case *Put, *Delete:
		return validateWrite(op)
	case *Check:
		return invalid("op", "a check needs a transaction")
	case *Txn:
		return validateTxn(op)
	case *Acquire:
		return validateAcquire(op)
	case *Renew:
		if op.TTLMs != 0 {
			if err := ValidateTTL(op.TTLMs, MaxTTLMs); err != nil {
				return err
			}
		}
		return validateLease(op.Resource, op.LeaseID)
	case *Renewals:
		return validateRenewals(op)
	case *Revoke:
		if op.Token > MaxNumber {
			return invalid("token", "is above %d", uint64(MaxNumber))
		}
		return validateResource("resource", op.Resource)
	case *Release:
		return validateLease(op.Resource, op.LeaseID)
	case *Touch:
		return validateToken(op.Resource, op.Token)
	case *Report:
		if problem := pointProblem(op.Point); problem != "" {
			return invalid("point", "%s", problem)
		}
		return validateToken(op.Resource, op.Token)
	case *FoundCluster:
		if op.Above > MaxNumber-reservedNumbers || op.MaxSize < 0 {
			return invalid("found", "begins above %d or has a negative size", uint64(MaxNumber-reservedNumbers))
		}
		return validateAccess(&op.Access)
	case *ChangeAccess:
		return validateAccess(op)
	case *Withdraw, *Require, *Seal:
		return validateResource("resource", Scope(op))
	case *Configure:
		return validateSettings(op.Settings)
	case *Raise:
		if op.Level < Level2 || op.Level > KnownLevel() {
			return invalid("level", "must be %d to %d", Level2, KnownLevel())
		}
	case *SetPresence:
		if len(op.Waits) > MaxPresenceWaits {
			return invalid("waits", "are more than %d", MaxPresenceWaits)
		}
	case *Stage:
		if len(op.Data) == 0 || len(op.Data) > MaxPartBytes {
			return invalid("data", "must be 1 to %d bytes", MaxPartBytes)
		}
		return validateUpload(op.Upload)
	case *Unstage:
		return validateUpload(op.Upload)
	case *Restore:
		if op.Parts == 0 || op.Least > MaxNumber {
			return invalid("restore", "has no parts, or continues above %d", uint64(MaxNumber))
		}
		return validateUpload(op.Upload)
	}
	return nil
}

func validateRequest(r Request, op Op) error {
	if _, withdraw := op.(*Withdraw); isInternal(op) && !withdraw {
		return nil
	}
	if r.ID == "" {
		if _, sequence := tokenAndSequence(op); sequence == 0 {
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

// pointProblem says what is wrong with the name of an enforcement point, or returns "".
func pointProblem(name string) string {
	if len(name) > MaxPointBytes || strings.Contains(name, "/") {
		return "must be 1 to 128 bytes without a slash"
	}
	return KeyProblem(name)
}

func validateUpload(upload string) error {
	if problem := requestIDProblem(upload); problem != "" {
		return invalid("upload", "%s", problem)
	}
	return nil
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
	token, sequence := tokenAndSequence(op)
	switch op := op.(type) {
	case *Put:
		if len(op.Value) > MaxValueBytes {
			return invalid("value", "is longer than %d bytes", MaxValueBytes)
		}
		if len(op.ContentType) > MaxContentTypeBytes {
			return invalid("contentType", "is longer than %d bytes", MaxContentTypeBytes)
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

func validateTxn(op *Txn) error {
	if err := validateResource("resource", op.Resource); err != nil {
		return err
	}
	if len(op.Ops) == 0 || len(op.Ops) > MaxTxnOps {
		return invalid("ops", "must be 1 to %d operations", MaxTxnOps)
	}
	if len(op.Tokens) > MaxTxnTokens {
		return invalid("tokens", "are more than %d", MaxTxnTokens)
	}
	for _, token := range op.Tokens {
		if token == 0 || token > MaxNumber {
			return invalid("tokens", "must be 1 to %d", uint64(MaxNumber))
		}
	}
	seen := make(map[string]bool, len(op.Ops))
	bytes := 0
	for i, one := range op.Ops {
		if err := validateWrite(one); err != nil {
			return fmt.Errorf("ops[%d]: %w", i, err)
		}
		key, _ := keyAndCondition(one)
		if seen[key] {
			return invalid("ops", "name the key %q twice", key)
		}
		seen[key] = true
		bytes += len(key)
		if put, ok := one.(*Put); ok {
			bytes += len(put.ContentType) + len(put.Value)
		}
		if token, sequence := tokenAndSequence(one); token != 0 || sequence != 0 {
			return invalid("ops", "carry no tokens or sequence numbers of their own")
		}
	}
	if bytes > MaxTxnBytes {
		return invalid("ops", "hold more than %d bytes of keys and values", MaxTxnBytes)
	}
	return nil
}

func validateAcquire(op *Acquire) error {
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

func validateSettings(s Settings) error {
	switch {
	case s.RequestRetentionMs < 1000 || s.RequestRetentionMs > 30*24*3_600_000:
		return invalid("requestRetention", "must be 1 second to 30 days")
	case s.MaxRequests < 1 || s.MaxRequests > 100_000_000:
		return invalid("maxRequests", "must be 1 to 100000000")
	case s.History < 0 || s.History > 64:
		return invalid("history", "must be 0 to 64")
	case s.MaxValue < 1 || s.MaxValue > MaxValueBytes:
		return invalid("maxValue", "must be 1 to %d", MaxValueBytes)
	case s.MaxSize < 1 || s.MaxSize > 1<<50:
		return invalid("maxSize", "must be 1 to %d", int64(1)<<50)
	}
	return nil
}
