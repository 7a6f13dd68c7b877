package wire

import (
	"errors"
	"unicode/utf8"
)

// Receipt is part of every answer to an operation that took effect.
type Receipt struct {
	Outcome   Outcome `json:"outcome"` // applied
	Replayed  bool    `json:"replayed"`
	RequestID string  `json:"requestId,omitempty"` // absent for a write with only a sequence number
	Revision  uint64  `json:"revision"`
	ClockMs   int64   `json:"clockMs"`
	At        string  `json:"at,omitempty"`
	Node      string  `json:"node"`
	Now       bool    `json:"now,omitempty"` // the write is urgent, see HeaderNow
}

// Written answers a put or delete.
type Written struct {
	Key      string `json:"key"`
	Version  uint64 `json:"version"`
	Created  bool   `json:"created"`
	Deleted  bool   `json:"deleted,omitempty"`
	Token    uint64 `json:"token,omitempty"`
	MaxToken uint64 `json:"maxToken,omitempty"`
	Warning  string `json:"warning,omitempty"` // about a schema that was written, one on each line
	Receipt
}

// Anonymous is the author of requests without a credential.
const Anonymous = "anonymous"

// Value is a value in JSON. One of the fields is set: Value if the value is UTF-8 text, and
// ValueBase64 otherwise. Text that would more than double in length through escapes is also
// in base64.
type Value struct {
	Value       *string `json:"value,omitempty"`
	ValueBase64 *[]byte `json:"valueBase64,omitempty"`
}

// ErrValue says that a value is missing or given twice.
var ErrValue = errors.New("must be given once: as text, or as base64")

// MakeValue returns data as a Value. It may keep data, which must not change any more.
func MakeValue(data []byte) Value {
	if utf8.Valid(data) && maxEscapedLength(data) <= 2*len(data) {
		text := string(data)
		return Value{Value: &text}
	}
	return Value{ValueBase64: &data}
}

// maxEscapedLength returns how long UTF-8 text can get in JSON.
func maxEscapedLength(text []byte) int {
	n := len(text)
	for _, b := range text {
		n += int(escapes[b])
	}
	return n
}

// escapes says how many bytes the JSON of a byte may have beyond one.
var escapes = func() (more [256]uint8) {
	for b := range byte(' ') {
		more[b] = uint8(len(`\u0000`) - 1)
	}
	for _, b := range []byte("\"\\\b\f\n\r\t") {
		more[b] = 1
	}
	more[0xe2] = uint8(len(`\u2028`) - 3) // may begin U+2028, which is escaped
	return more
}()

// Bytes returns the value.
func (v Value) Bytes() ([]byte, error) {
	switch {
	case v.Value != nil && v.ValueBase64 == nil:
		return []byte(*v.Value), nil
	case v.Value == nil && v.ValueBase64 != nil:
		return *v.ValueBase64, nil
	}
	return nil, ErrValue
}

// ValueMeta describes one version of a key.
type ValueMeta struct {
	Revision    uint64 `json:"revision"`
	Version     uint64 `json:"version"`
	Deleted     bool   `json:"deleted,omitempty"` // this version is a delete
	Leased      bool   `json:"leased,omitempty"`  // the key expires, so it is not part of its tree
	Now         bool   `json:"now,omitempty"`     // it was written with HeaderNow; only in an Entry
	Expired     bool   `json:"expired,omitempty"` // this delete came by itself, and not by a release; from cluster level 3 on
	ContentType string `json:"contentType,omitempty"`
	Kind        string `json:"kind,omitempty"` // see TxnOp.Kind
	Size        int    `json:"size"`
	Token       uint64 `json:"token,omitempty"`
	Holder      string `json:"holder,omitempty"` // of the lock with this token
	RequestID   string `json:"requestId,omitempty"`
	Author      string `json:"author,omitempty"` // Anonymous without a credential
	Person      Person `json:"person,omitzero"`
	Reason      string `json:"reason,omitempty"`
	At          string `json:"at,omitempty"`
}

// Entry describes a key: its latest version, which may be a delete, and the earlier ones that
// are still kept. It answers GET /v1/kv/{key}?meta.
type Entry struct {
	Key            string `json:"key"`
	CreateRevision uint64 `json:"createRevision"`
	ValueMeta
	MaxToken   uint64       `json:"maxToken,omitempty"`
	EnforcedBy *Enforcement `json:"enforcedBy,omitempty"`
	History    []ValueMeta  `json:"history"` // newest first

	FailedRollouts map[uint64]FailedRollout `json:"failedRollouts,omitempty"` // by version

	Lock        string `json:"lock,omitempty"`        // with whose lease the key ends
	RemainingMs int64  `json:"remainingMs,omitempty"` // of that lease
	Read
}

// Read is part of every answer to a read.
type Read struct {
	StoreRevision uint64 `json:"storeRevision"`   // of the state that was read
	ClockMs       int64  `json:"clockMs"`         // the cluster's own clock at that state
	AgeMs         *int64 `json:"ageMs,omitempty"` // of a stale read: time since the node was last current
	Node          string `json:"node"`
}

// List is a page of keys in order. It answers GET /v1/kv.
type List struct {
	Keys []ListedKey `json:"keys"`
	Next string      `json:"next,omitempty"` // send it as `after` to get the next page; absent on the last
	Read
}

// ListedKey is one key of a List. It has a value only with ?values=true.
type ListedKey struct {
	Key            string `json:"key"`
	CreateRevision uint64 `json:"createRevision"` // 0 in a list at an earlier revision if the key was deleted and created again since
	ValueMeta
	Value
}
