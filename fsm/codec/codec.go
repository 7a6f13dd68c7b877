// Package codec writes and reads the fields of log entries and snapshot records: unsigned and
// zigzag varints, booleans, fixed words and length-prefixed bytes. Every value has exactly one
// encoding, and the decoder accepts no other, so equal values have equal bytes.
//
// After its first error, a Decoder returns only zero values. So callers can read all fields and check
// for an error once at the end.
package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Errors of a Decoder.
var (
	ErrShort     = errors.New("input ends too early")
	ErrTrailing  = errors.New("bytes after the last field")
	ErrCanonical = errors.New("not the canonical encoding")
	ErrBound     = errors.New("length above its bound")
)

// Encoder appends fields to Bytes.
type Encoder struct{ Bytes []byte }

// Uint appends a varint.
func (e *Encoder) Uint(v uint64) { e.Bytes = binary.AppendUvarint(e.Bytes, v) }

// Int appends a zigzag varint.
func (e *Encoder) Int(v int64) { e.Bytes = binary.AppendVarint(e.Bytes, v) }

// Fixed appends eight bytes, big endian.
func (e *Encoder) Fixed(v uint64) { e.Bytes = binary.BigEndian.AppendUint64(e.Bytes, v) }

// Byte appends one byte.
func (e *Encoder) Byte(v byte) { e.Bytes = append(e.Bytes, v) }

// Bool appends one byte, 0 or 1.
func (e *Encoder) Bool(v bool) {
	if v {
		e.Byte(1)
		return
	}
	e.Byte(0)
}

// Blob appends a length and the bytes.
func (e *Encoder) Blob(v []byte) {
	e.Uint(uint64(len(v)))
	e.Bytes = append(e.Bytes, v...)
}

// String appends a length and the bytes of v.
func (e *Encoder) String(v string) {
	e.Uint(uint64(len(v)))
	e.Bytes = append(e.Bytes, v...)
}

// Sum appends 32 bytes.
func (e *Encoder) Sum(v [32]byte) { e.Bytes = append(e.Bytes, v[:]...) }

// Decoder reads fields from a byte slice. All methods but View copy what they return, so the
// slice may be reused.
type Decoder struct {
	rest []byte
	err  error
}

// NewDecoder returns a decoder that reads b.
func NewDecoder(b []byte) *Decoder { return &Decoder{rest: b} }

// Fail sets the decoder's error, unless it already has one.
func (d *Decoder) Fail(err error) {
	if d.err == nil {
		d.err = err
		d.rest = nil
	}
}

// Err returns the first error.
func (d *Decoder) Err() error { return d.err }

// Close returns the first error, or ErrTrailing if there are bytes left.
func (d *Decoder) Close() error {
	if len(d.rest) > 0 {
		d.Fail(ErrTrailing)
	}
	return d.err
}

// More reports whether there are bytes left, such as fields that a later level has added at the end.
func (d *Decoder) More() bool { return len(d.rest) > 0 }

func (d *Decoder) next(n int) []byte {
	if n > len(d.rest) {
		d.Fail(ErrShort)
	}
	if d.err != nil {
		return nil
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

// Uint reads a varint.
func (d *Decoder) Uint() uint64 {
	if len(d.rest) > 0 && d.rest[0] < 0x80 { // most numbers are small
		v := d.rest[0]
		d.rest = d.rest[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.Fail(ErrShort)
		return 0
	}
	if n > 1 && d.rest[n-1] == 0 {
		d.Fail(ErrCanonical)
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// Int reads a zigzag varint.
func (d *Decoder) Int() int64 {
	u := d.Uint()
	return int64(u>>1) ^ -int64(u&1)
}

// Fixed reads eight bytes, big endian.
func (d *Decoder) Fixed() uint64 {
	b := d.next(8)
	if b == nil {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	b := d.next(1)
	if b == nil {
		return 0
	}
	return b[0]
}

// Bool reads one byte that must be 0 or 1.
func (d *Decoder) Bool() bool {
	b := d.Byte()
	if b > 1 {
		d.Fail(ErrCanonical)
	}
	return b == 1
}

// Blob reads length-prefixed bytes. An empty blob is nil. A length above bound is an error.
func (d *Decoder) Blob(bound int) []byte {
	b := d.View(bound)
	if len(b) == 0 {
		return nil
	}
	return append(make([]byte, 0, len(b)), b...)
}

// String reads a length-prefixed string. A length above bound is an error.
func (d *Decoder) String(bound int) string { return string(d.View(bound)) }

// View is like Blob, but returns a part of the input and not a copy.
func (d *Decoder) View(bound int) []byte {
	n := d.Uint()
	if n > uint64(bound) {
		d.Fail(fmt.Errorf("%w: %d > %d", ErrBound, n, bound))
		return nil
	}
	return d.next(int(n))
}

// Count reads the length of a list. A length above bound is an error, and so is one above the number
// of bytes that are left, because each element takes at least one. So a damaged length cannot make
// the caller allocate much.
func (d *Decoder) Count(bound int) int {
	n := d.Uint()
	if n > uint64(bound) {
		d.Fail(fmt.Errorf("%w: %d > %d", ErrBound, n, bound))
		return 0
	}
	if n > uint64(len(d.rest)) {
		d.Fail(ErrShort)
		return 0
	}
	return int(n)
}

// Sum reads 32 bytes.
func (d *Decoder) Sum() (v [32]byte) {
	copy(v[:], d.next(32))
	return v
}

// SkipRest ignores the rest of the input, which may be fields of a later build.
func (d *Decoder) SkipRest() { d.rest = nil }
