// Package link is the format in which the Go client sends many calls to a node over one connection.
// Both ends use it. It knows nothing about the rules of the store. README.md describes the bytes.
//
// A link begins as an HTTP/1.1 Upgrade. Every call on it means an HTTP request. The frequent ones
// have a compact form, [Call] and [Result]. All others are a [Request] and a [Response], with their
// bodies in a [Stream].
package link

import (
	"encoding/binary"
	"errors"
)

// Protocol is the value of the header Upgrade. Any change of the format needs a new number.
const Protocol = "fencekv-link/1"

// Limits of a link. An end that exceeds one loses the connection.
const (
	MaxPayload = 16 << 10  // bytes of a frame after its header
	Window     = 256 << 10 // bytes of one body that are sent, but not yet read
	MaxCalls   = 4096      // calls that the node has not ended yet
	MaxBytes   = 4 << 20   // sum of their Cost
)

// MaxValue is the longest value that is sent in a Call or Result. Longer ones are sent in pieces.
const MaxValue = 8 << 10

// Cost returns how much of MaxBytes a call uses, given the lengths of its first payload and its body.
func Cost(payload int, body int64) int { return payload + int(min(body, Window)) }

// Kind says what a frame contains.
type Kind byte

// The kinds of frames. The node ends each call with one Result, End, Abort or Reject.
const (
	KindCall     Kind = iota + 1 // from the client: a Call
	KindRequest                  // from the client: a Request
	KindCancel                   // from the client: the caller has given up
	KindPing                     // from the client: asks for a KindNode
	KindData                     // from both: a piece of a body
	KindCredit                   // from both: so many more bytes of a body were read
	KindResult                   // from the node: a Result
	KindResponse                 // from the node: a Response
	KindEnd                      // from the node: the body of the Response is complete
	KindAbort                    // from the node: the answer stays incomplete
	KindReject                   // from the node: the call came after KindClosing, and had no effect
	KindNode                     // from the node: a Node
	KindClosing                  // from the node: it accepts no more calls
)

// HeaderSize is the length of a frame without its payload.
const HeaderSize = 8

// Frame is the unit that is sent. Its numbers are big-endian.
//
//	0      1                   4            8
//	+------+-------------------+------------+---------+
//	| kind | length of payload | ID of call | payload |
//	+------+-------------------+------------+---------+
type Frame struct {
	Kind    Kind
	ID      uint32 // 0 if the frame is about the whole link
	Payload []byte
}

// Append appends the bytes of f.
func (f Frame) Append(to []byte) []byte {
	to = binary.BigEndian.AppendUint32(to, uint32(f.Kind)<<24|uint32(len(f.Payload)))
	return append(binary.BigEndian.AppendUint32(to, f.ID), f.Payload...)
}

// ErrProtocol means that the other end broke a rule of the format.
var ErrProtocol = errors.New("the other end does not follow " + Protocol)
