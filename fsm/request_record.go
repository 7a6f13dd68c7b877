package fsm

import "strings"

// Record is what the store remembers about a request: enough to give every resend the same
// answer as the first time. There are up to Settings.MaxRequests of them, a million by default.
// So the struct is small, and what only some operations need is in More.
type Record struct {
	Key         string // scope, NUL, request ID; neither part can contain a NUL
	Op          Kind
	Verdict     Verdict
	Created     bool
	Fingerprint [32]byte // of a short record, all but the first 8 bytes are zero
	Revision    uint64   // unique, because every recorded verdict takes a revision
	Version     uint64
	Token       uint64
	AtMs        int64 // cluster clock when it was recorded
	Principal   string
	More        *RecordMore
}

// RecordMore has the fields of a Record that plain writes don't need.
type RecordMore struct {
	Holder   string
	Key      string   // key whose precondition failed
	Current  uint64   // that key's revision at the time
	FailedOp int64    // index of the operation that refused a transaction
	Versions []uint64 // of a transaction's keys, in order; 0 for a check
}

// Verdict is how a recorded request ended.
type Verdict uint8

// The verdicts. Their numbers are part of the snapshot format.
const (
	VerdictApplied          Verdict = 1
	VerdictRevisionMismatch Verdict = 2
	VerdictKeyNotFound      Verdict = 3
	VerdictSealed           Verdict = 4
	VerdictSealedLate       Verdict = 5 // sealed, but an earlier copy may have taken effect and been forgotten
)

func recordKey(scope, id string) string { return scope + "\x00" + id }

// Scope returns the key or resource that the request was about. Its ID is unique there.
func (r *Record) Scope() string {
	scope, _, _ := strings.Cut(r.Key, "\x00")
	return scope
}

// RequestID returns the request's ID.
func (r *Record) RequestID() string {
	_, id, _ := strings.Cut(r.Key, "\x00")
	return id
}

// IsRecordKey reports whether key has the form of Record.Key.
func IsRecordKey(key string) bool {
	scope, id, found := strings.Cut(key, "\x00")
	return found && ResourceProblem(scope) == "" && requestIDProblem(id) == ""
}

// isSealed reports whether the request may not take effect any more.
func (r *Record) isSealed() bool {
	return r.Verdict == VerdictSealed || r.Verdict == VerdictSealedLate
}

// horizon returns the Decision.Horizon of every answer from the record.
func (r *Record) horizon() uint64 {
	if r.Verdict == VerdictSealedLate {
		return r.Revision
	}
	return 0
}

// Decision returns the recorded decision on the request, for a caller who asks what became of it.
func (r *Record) Decision() Decision {
	d := r.replay()
	d.Op, d.Resource, d.RequestID, d.Fingerprint = r.Op, r.Scope(), r.RequestID(), r.Fingerprint
	d.ClockMs = r.AtMs
	return d
}

// replay returns the answer to a resend: the same as the first time, without what is enforced
// today.
func (r *Record) replay() Decision {
	d := Decision{
		Outcome: OutcomeReplayed, Code: r.code(), Revision: r.Revision, Version: r.Version,
		Created: r.Created, Token: r.Token, Horizon: r.horizon(),
	}
	if m := r.More; m != nil {
		d.Holder, d.Key, d.Current, d.FailedOp, d.Versions = m.Holder, m.Key, m.Current, m.FailedOp, m.Versions
	}
	if r.Verdict == VerdictRevisionMismatch || r.Verdict == VerdictKeyNotFound {
		d.Outcome, d.Repeated = OutcomeRefused, true
	}
	return d
}

func (r *Record) code() Code {
	switch r.Verdict {
	case VerdictRevisionMismatch:
		return RevisionMismatch
	case VerdictKeyNotFound:
		return KeyNotFound
	case VerdictSealed, VerdictSealedLate:
		return Sealed
	}
	if int(r.Op) < len(kinds) && kinds[r.Op].replayed != "" {
		return kinds[r.Op].replayed
	}
	return Written
}
