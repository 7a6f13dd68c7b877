package fsm

import (
	"encoding/binary"
	"errors"

	"github.com/fencekv/fencekv/fsm/codec"
)

// FormatCommand is the format of commands that this build writes, and the newest that it can read.
// It is the first byte of every log entry.
const FormatCommand = 1

// A command in the log:
//
//	0       1       2               10              18              26
//	+-------+-------+---------------+---------------+---------------+-----------
//	| format| kind  | stamp: term   | cluster clock | wall clock    | fields ...
//	+-------+-------+---------------+---------------+---------------+-----------
//
// The stamp has a fixed place and width, so that the leader can set it in an encoded command. The
// other fields are in the order of encodeRequest and Op.encode.
const (
	stampAt  = 2
	headerAt = stampAt + 24
)

// Errors of Decode. ErrUnknownFormat means that a newer build wrote the entry. The node has to be
// upgraded, because it must not skip an entry.
var (
	ErrUnknownFormat = errors.New("command of a format or kind this build does not know: upgrade this node")
	ErrMalformed     = errors.New("malformed command")
)

// Limits for decoding. They are far above what Validate accepts, so that a later build can raise
// its limits without a new format.
const (
	maxBlob = 16 << 20 // bytes of a field of a command
	maxText = 64 << 10 // bytes of a text in a decision
)

// Encode returns the command as a log entry.
func Encode(c *Command) []byte {
	e := codec.Encoder{Bytes: make([]byte, 0, sizeHint(c.Op))}
	e.Byte(FormatCommand)
	e.Byte(byte(c.Op.Kind()))
	e.Fixed(c.Stamp.Term)
	e.Fixed(uint64(c.Stamp.ClockMs))
	e.Fixed(uint64(c.Stamp.WallMs))
	encodeRequest(&e, c.Request)
	c.Op.encode(&e)
	return e.Bytes
}

// Restamp replaces the stamp in an encoded command.
func Restamp(entry []byte, stamp Stamp) {
	binary.BigEndian.PutUint64(entry[stampAt:], stamp.Term)
	binary.BigEndian.PutUint64(entry[stampAt+8:], uint64(stamp.ClockMs))
	binary.BigEndian.PutUint64(entry[stampAt+16:], uint64(stamp.WallMs))
}

// sizeHint returns about how long an encoded operation is, so that Encode allocates once.
func sizeHint(op Op) int {
	const overhead = 320
	switch op := op.(type) {
	case *Put:
		return overhead + len(op.Key) + len(op.Value)
	case *Renew:
		return overhead/2 + len(op.Resource)
	case *Stage:
		return overhead + len(op.Data)
	case *KeepRecords:
		return overhead + 16*len(op.Records) + op.bytes()
	case *Txn:
		n := overhead
		for _, one := range op.Ops {
			key, _ := keyAndCondition(one)
			n += 64 + len(key)
			if put, ok := one.(*Put); ok {
				n += len(put.ContentType) + len(put.Value)
			}
		}
		return n
	}
	return overhead
}

// One byte of a request says which of its optional fields follow. Level1 has only the first.
const (
	withBase byte = 1 << iota
	withTreeSum
	withPartOf
)

func encodeRequest(e *codec.Encoder, r Request) {
	e.String(r.ID)
	var with byte
	if r.HasBase {
		with |= withBase
	}
	if r.TreeSum != 0 {
		with |= withTreeSum
	}
	if r.PartOf != 0 {
		with |= withPartOf
	}
	e.Byte(with)
	if r.HasBase {
		e.Uint(r.Base)
	}
	if r.TreeSum != 0 {
		e.Fixed(r.TreeSum)
	}
	if r.PartOf != 0 {
		e.Fixed(r.PartOf)
	}
	e.Sum(r.Fingerprint)
	e.String(r.Author)
	e.String(r.Credential)
	e.Int(r.Issued)
	e.String(r.Reason)
}

// EncodeStrings appends a list of texts.
func EncodeStrings(e *codec.Encoder, all []string) {
	e.Uint(uint64(len(all)))
	for _, s := range all {
		e.String(s)
	}
}

// EncodePrincipal appends the fields of p.
func EncodePrincipal(e *codec.Encoder, p *Principal) {
	e.String(p.Name)
	e.Uint(uint64(len(p.Grants)))
	for _, g := range p.Grants {
		e.String(g.Prefix)
		e.Uint(uint64(g.Rights))
	}
	EncodeStrings(e, p.Subjects)
	e.Bool(p.Disabled)
	e.Int(p.Since)
	for _, n := range p.Limits.numbers() {
		e.Int(*n)
	}
}

// numbers returns pointers to the limits, in the order of the encoding.
func (l *PrincipalLimits) numbers() []*int64 {
	return []*int64{&l.Locks, &l.Waiters, &l.InFlight, &l.Watches, &l.Rate}
}

// EncodeCredential appends the fields of c.
func EncodeCredential(e *codec.Encoder, c *Credential) {
	e.String(c.ID)
	e.String(c.Principal)
	e.Sum(c.Sum)
	e.Int(c.Expires)
	e.String(c.Join)
}

// EncodeSettings appends the fields of s.
func EncodeSettings(e *codec.Encoder, s Settings) {
	e.Int(s.RequestRetentionMs)
	e.Int(s.MaxRequests)
	e.Int(s.History)
	e.Int(s.MaxValue)
	e.Int(s.MaxSize)
}

// EncodeMember appends the fields of m.
func EncodeMember(e *codec.Encoder, m *Member) {
	e.String(m.Name)
	e.String(m.ServerID)
	e.String(m.HTTPAddress)
	e.String(m.RaftAddress)
	e.Uint(m.Moves)
	e.String(m.Build)
	e.Uint(m.Format)
}
