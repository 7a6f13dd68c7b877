package fsm

import (
	"crypto/sha256"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Command is one Raft log entry of the store.
type Command struct {
	Stamp   Stamp
	Request Request
	Op      Op
}

// Stamp is what the leader adds to a command when it proposes it. If the command ends up in the
// log in another term than Term, it does not move the clock, because each leader counts time from
// the beginning of its own term.
type Stamp struct {
	Term    uint64 // the leader's
	ClockMs int64  // cluster clock
	WallMs  int64  // wall clock in Unix milliseconds; decides only whether a credential has expired
}

// Request identifies one operation of a client, however often it is sent.
type Request struct {
	ID          string
	Base        uint64 // newest revision that the caller knew when it first sent the request
	HasBase     bool
	Fingerprint [32]byte // see the function fingerprint
	Author      string   // Who.Principal
	Credential  string   // Who.Credential
	Issued      int64    // Who.Issued
	Reason      string
	TreeSum     uint64 // State.TreeSum of the trees that a node has checked, 0 for none; needs Level2

	// PartOf names the change that the request is a part of, or is 0. It needs Level3. The store only keeps it
	// with the values, so that the history of a tree can join the parts.
	PartOf uint64
}

// hasCaller reports whether somebody has asked for the command, and not the cluster itself.
func (r *Request) hasCaller() bool { return r.Author != "" || r.Credential != "" }

// NewCommand returns op as a command of request r, with its fingerprint.
func NewCommand(r Request, op Op) *Command {
	r.Fingerprint = fingerprint(r.Author, op)
	return &Command{Request: r, Op: op}
}

// fingerprint returns a hash of what an operation asks for, and who asks. A resend has the same
// fingerprint as the first copy. If it has not, another request was sent under the same ID.
//
// The token is left out, because a new holder may finish the request of the old one. Also left out
// are the sequence number, the time that an acquire may wait, and what the node adds.
func fingerprint(principal string, op Op) [32]byte {
	e := codec.Encoder{Bytes: make([]byte, 0, 64)}
	if principal == "" {
		e.Byte(1) // form of the fingerprint
	} else {
		e.Byte(2)
		e.String(principal)
	}
	e.Byte(byte(op.Kind()))
	put, isPut := op.(*Put)
	if !isPut {
		op.fingerprint(&e)
		return sha256.Sum256(e.Bytes)
	}
	// A copy of the value would be garbage of about the size of its packed entry. It would lie between those
	// entries, and leave holes that no collection can give back (make bench NAME=footprint).
	put.fingerprintUpToValue(&e)
	hash := sha256.New()
	hash.Write(e.Bytes)
	hash.Write(put.Value)
	return [32]byte(hash.Sum(e.Bytes[:0]))
}
