package fsm

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm/codec"
)

// The leader keeps a record for each service, which says what its canary has released. Consumers get their values by
// that record, so from Level8 on it belongs to the cluster:
//
//  1. Only KeepRecords writes it. An administrator of its tree may delete it.
//  2. It has no past, even under a retention, and is no part of a tree.
//  3. A backup leaves it out, because its revisions would describe the past after a restore.
//
// Below Level8, its name is that of a turn.

const canaryRecordsFolder = "canary@records/"

// Limits of KeepRecords.
const (
	MaxKeptRecords     = 256      // records of one command
	MaxKeptRecordBytes = 32 << 10 // bytes of one value
)

// IsCanaryRecord reports whether key is the name of a service's record: rollouts/LAYERcanary@records/NUMBER.
func IsCanaryRecord(key string) bool {
	if !strings.HasPrefix(key, rolloutsPrefix) {
		return false
	}
	folder := strings.TrimRight(key, "0123456789")
	return folder != key && strings.HasSuffix(folder, canaryRecordsFolder)
}

// IsUnlisted reports whether clients that list, watch or roll back prefix are not shown key. They see a canary record
// only if they name its folder, at any level. Otherwise they would copy or delete what they may not write, and
// would miss its past.
func IsUnlisted(prefix, key string) bool {
	return IsCanaryRecord(key) && !strings.Contains(prefix, canaryRecordsFolder)
}

// belongsToCluster reports whether the rules of a canary record apply to key.
func (s *State) belongsToCluster(key string) bool { return s.level >= Level8 && IsCanaryRecord(key) }

// isKeptRecord reports whether e is a canary record that has lost its past, by the rules of a level.
func isKeptRecord(e *Entry, level uint64) bool {
	return level >= Level8 && e.Now.NoPast && IsCanaryRecord(e.Key)
}

// KeepRecords writes and deletes canary records at one revision, all or none. It ignores locks, schemas and
// Settings.MaxValue. A refusal leaves no event, because the leader tries again by itself.
//
// It must have 1 to MaxKeptRecords records with different keys. No value may be longer than MaxKeptRecordBytes,
// and all keys and values together may have at most MaxTxnBytes. So 126 records always fit.
type KeepRecords struct{ Records []KeptRecord }

// KeptRecord is one write of KeepRecords.
type KeptRecord struct {
	Key   string // IsCanaryRecord must accept it
	Value []byte // JSON; if it is empty, the key is deleted if it exists
	If    uint64 // revision of the key, 0 if it must not exist
}

func (r KeptRecord) hasValue() bool { return len(r.Value) > 0 }

// Kind returns KindKeepRecords.
func (*KeepRecords) Kind() Kind { return KindKeepRecords }

func (*KeepRecords) traits() traits { return byCluster(Level8) }

func (*KeepRecords) needs(_ *Request, to []Need) []Need { return to }

func (op *KeepRecords) validate() error {
	if len(op.Records) == 0 || len(op.Records) > MaxKeptRecords {
		return invalid("records", "must be 1 to %d", MaxKeptRecords)
	}
	seen := make(map[string]bool, len(op.Records))
	for _, r := range op.Records {
		switch problem := KeyProblem(r.Key); {
		case problem != "":
			return invalid("key", "%s", problem)
		case !IsCanaryRecord(r.Key):
			return invalid("key", "%q is not the name of a canary record", r.Key)
		case seen[r.Key]:
			return invalid("records", "name the key %q twice", r.Key)
		case len(r.Value) > MaxKeptRecordBytes:
			return invalid("value", "is longer than %d bytes", MaxKeptRecordBytes)
		case r.If > MaxNumber:
			return invalid("number", "is above %d", uint64(MaxNumber))
		}
		seen[r.Key] = true
	}
	if op.bytes() > MaxTxnBytes {
		return invalid("records", "hold more than %d bytes of keys and values", MaxTxnBytes)
	}
	return nil
}

func (op *KeepRecords) bytes() (n int) {
	for _, r := range op.Records {
		n += len(r.Key) + len(r.Value)
	}
	return n
}

func (op *KeepRecords) encode(e *codec.Encoder) {
	e.Uint(uint64(len(op.Records)))
	for _, r := range op.Records {
		e.String(r.Key)
		e.Blob(r.Value)
		e.Uint(r.If)
	}
}

func (op *KeepRecords) decode(d *codec.Decoder) {
	*op = KeepRecords{}
	for left := d.Count(maxBlob); left > 0 && d.Err() == nil; left-- {
		op.Records = append(op.Records, KeptRecord{Key: d.String(maxBlob), Value: d.Blob(maxBlob), If: d.Uint()})
	}
}

func (*KeepRecords) fingerprint(e *codec.Encoder) { e.String("") }

func (op *KeepRecords) apply(b *Batch) Decision {
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	next, refusal := op.nextEntries(b)
	if refusal != nil {
		return *refusal
	}
	if refusal := b.checkGrowth(0, next...); refusal != nil {
		return *refusal
	}
	b.nextRevision()
	b.changes = slices.Grow(b.changes, len(next)) // watches would keep the spare room of append
	for _, e := range next {
		b.s.detachFromLease(e.Key)
		b.setEntry(e)
	}
	b.s.limitDeleted(b.s.settings.deletedShare(), len(next))
	return b.applied(Recorded)
}

// nextEntries returns the entries of the keys that op changes, or the refusal of the first wrong condition.
func (op *KeepRecords) nextEntries(b *Batch) ([]*Entry, *Decision) {
	next := make([]*Entry, 0, len(op.Records))
	for i, r := range op.Records {
		old, current := b.s.Entry(r.Key), uint64(0)
		if old != nil && !old.Now.Deleted {
			current = old.Now.Revision
		}
		if current != r.If {
			refusal := b.refuse(RevisionMismatch)
			refusal.Key, refusal.Current, refusal.FailedOp = r.Key, current, int64(i)
			return nil, refusal
		}
		v, a := Value{Revision: b.s.revision + 1}, Attributes{Origin: OriginWrite}
		switch {
		case r.hasValue():
			v.Data, a.ContentType = r.Value, "application/json"
		case current == 0:
			continue
		default:
			a.Deleted = true
		}
		next = append(next, b.successor(old, r.Key, v, a))
	}
	return next, nil
}

// detachFromLease lets a lock continue without key, which its grant has written below Level8. A key that is still
// pending ends its lock in confirmGrant instead.
func (s *State) detachFromLease(key string) {
	if f := s.LeaseOfKey(key); f != nil && !s.LeaseKeyOf(f).Pending {
		s.removeLeaseKey(s.acquireOf(f))
	}
}

// checkRecordPut refuses a client's value for a canary record. The refusal names no right, because none would help.
func (d *draft) checkRecordPut(key string) *Decision {
	if !d.s.belongsToCluster(key) {
		return nil
	}
	refusal := d.refuse(Forbidden)
	refusal.Key = key
	return refusal
}

// checkRecordDelete refuses the delete of a canary record, unless principal is an administrator of it.
func (d *draft) checkRecordDelete(principal, key string) *Decision {
	if !d.s.belongsToCluster(key) || !d.s.accessOn || d.s.isAdministrator(principal, key) {
		return nil
	}
	return d.refuseNotAdmin(key)
}
