package snapshot

import (
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// Format is the first format. A snapshot has the format whose number is the level of its state, and
// this build reads all of them up to fsm.KnownLevel.
const Format = 1

// A snapshot file:
//
//	0          8        9
//	+----------+--------+---------------------------------------
//	| magic    | format | one zstd frame: records, then the end
//	+----------+--------+---------------------------------------
//
// The frame contains the records, in order of kind and then of key. Request records are in order of
// revision instead, and events in order of number:
//
//	+------+-----------------+-------------+
//	| kind | length (varint) | fields ...  |
//	+------+-----------------+-------------+
//
// The first record is the header. The last is the end: the number of records of each kind, and the
// CRC32C of everything before, beginning with magic. Nothing follows it. The encoders in records.go
// show the fields of each kind.
//
// Later formats add kinds and leave the others as they are, except for the flags of a value. The end
// counts the kinds of format 1 first. Then it has the number and the count of each later kind that
// the file contains.
//
// magic and format are outside the frame, so that a build can tell a newer format from a file that is
// no snapshot.
var magic = [8]byte{'f', 'k', 's', 'n', 'a', 'p', '\r', '\n'}

const headSize = len(magic) + 1

// kind is the type of a record. The numbers are part of the format.
type kind byte

const (
	kindHeader kind = 1 + iota
	kindEntry
	kindFence
	kindRequired
	kindRequest
	kindWaiter
	kindMember
	kindPrincipal
	kindCredential
	kindEvent
	kindPart
	kindEnd

	// From format 2 on.
	kindAbsence
	kindLeaseKey
	kindSlotChoice
	kindIssuer
	kindLogin
	kindUse
	kindRetained
	kindPolicy
	kindForgetting
	kindErasure

	// From format 3 on.
	kindSweep
	kindLeasedForgetting
	kindLifetime
	kindLoginLimit

	// From format 4 on.
	kindBriefRequest
	kindRecordGap

	// From format 5 on.
	kindHashKey
	kindShortWriter
	kindShortRun
	kindSignOn
	kindPerson

	// From format 6 on.
	kindHashRun
	kindWindows

	// From format 7 on.
	kindFirstRevision
	kindEncryptedSource
	kindCreation

	// From format 8 on.
	kindAuditFrom

	kinds // one more than the highest
)

var kindNames = [...]string{
	kindHeader: "header", kindEntry: "entry", kindFence: "fence", kindRequired: "required resource",
	kindRequest: "request record", kindWaiter: "waiter", kindMember: "member",
	kindPrincipal: "principal", kindCredential: "credential", kindEvent: "event",
	kindPart: "part of an image", kindEnd: "end", kindAbsence: "absence",
	kindLeaseKey: "key of a lease", kindSlotChoice: "choice of a slot",
	kindIssuer: "issuer", kindLogin: "login", kindUse: "use of a credential",
	kindRetained: "retained value", kindPolicy: "policy", kindForgetting: "forgotten folder", kindErasure: "erasure",
	kindSweep: "sweep", kindLeasedForgetting: "forgotten folder of leased keys", kindLifetime: "lifetime of a key",
	kindLoginLimit: "limit of logins", kindBriefRequest: "brief request record", kindRecordGap: "gap in the request records",
	kindHashKey: "key of request hashes", kindShortWriter: "writer of short request records", kindShortRun: "short request records",
	kindSignOn: "settings for sign-on", kindPerson: "person",
	kindHashRun: "hashes of requests", kindWindows: "windows of requests",
	kindFirstRevision: "first revision", kindEncryptedSource: "mark of an encrypted cluster",
	kindCreation: "creation of a principal", kindAuditFrom: "place of the next audit",
}

func (k kind) String() string {
	if k >= kindHeader && k < kinds {
		return kindNames[k]
	}
	return fmt.Sprintf("kind %d", byte(k))
}

// format returns the first format that has the kind.
func (k kind) format() uint64 {
	if k <= kindEnd {
		return fsm.Level1
	}
	if k <= kindErasure {
		return fsm.Level2
	}
	if k <= kindLoginLimit {
		return fsm.Level3
	}
	if k <= kindRecordGap {
		return fsm.Level4
	}
	if k <= kindPerson {
		return fsm.Level5
	}
	if k <= kindWindows {
		return fsm.Level6
	}
	if k <= kindCreation {
		return fsm.Level7
	}
	return fsm.Level8
}

// Limits for reading, far above what a State can hold. They keep a damaged length from using up the
// memory.
const (
	maxRecord      = 32 << 20 // bytes of one record
	maxText        = 64 << 10 // bytes of a name, ID, key or the like
	maxSmallRecord = 8 << 10  // bytes of a record that does not count towards a limit: a member, event, principal or credential
	maxWindow      = 32 << 20 // bytes of zstd's window
)

// recordCounts is the number of records of each kind, without the end.
type recordCounts [kinds]uint64

// encode appends the counts as the end has them.
func (c *recordCounts) encode(e *codec.Encoder) {
	for k := kindHeader; k < kindEnd; k++ {
		e.Uint(c[k])
	}
	for k := kindEnd + 1; k < kinds; k++ {
		if c[k] > 0 {
			e.Byte(byte(k))
			e.Uint(c[k])
		}
	}
}

// Info describes a snapshot.
type Info struct {
	Format    int
	ClusterID string
	Epoch     uint64
	Index     uint64 // Raft index of the newest command that it includes
	Revision  uint64
	Token     uint64
	ClockMs   int64
	Counts    fsm.Counts
	Bytes     int64  // of the file
	Checksum  uint32 // CRC32C over what the file holds, uncompressed

	// How the store was protected.
	AccessControl   bool
	EncryptedSource bool // see WriteMarkedBackup
}

func makeInfo(h fsm.Header, c fsm.Counts, records *recordCounts, bytes int64, sum uint32) Info {
	return Info{
		Format: int(h.Level), ClusterID: h.ClusterID, Epoch: h.Epoch, Index: h.Index, Revision: h.Revision,
		Token: h.Token, ClockMs: h.ClockMs, Counts: c, Bytes: bytes, Checksum: sum,
		AccessControl: h.AccessControl, EncryptedSource: records[kindEncryptedSource] > 0,
	}
}

// ErrNewer means that a newer build wrote the snapshot. The node has to be upgraded.
var ErrNewer = errors.New("snapshot of a newer format: upgrade this node")

// ErrTooLarge means that the contents of a snapshot are larger than the caller allows.
var ErrTooLarge = errors.New("snapshot unpacks to more than the store may hold")

// ErrNotSnapshot means that the file does not begin like a snapshot.
var ErrNotSnapshot = errors.New("not a fencekv snapshot")

// CorruptError says where a snapshot is damaged.
type CorruptError struct {
	Kind   string // of the record
	Record uint64 // its number in the file, from 0
	Offset int64  // of its first byte in the uncompressed frame
	Err    error
}

// Error returns the place and the reason.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("damaged snapshot: record %d (%s) at byte %d: %v", e.Record, e.Kind, e.Offset, e.Err)
}

// Unwrap returns the reason.
func (e *CorruptError) Unwrap() error { return e.Err }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)
