package link

import "encoding/binary"

func appendNumbers(to []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		to = binary.AppendUvarint(to, n)
	}
	return to
}

func appendTexts(to []byte, texts ...string) []byte {
	for _, text := range texts {
		to = append(binary.AppendUvarint(to, uint64(len(text))), text...)
	}
	return to
}

// packFlags returns a number whose lowest bit is the first flag.
func packFlags(flags ...bool) (bits uint64) {
	for i, set := range flags {
		if set {
			bits |= 1 << i
		}
	}
	return bits
}

// fields reads a payload. Its results share no memory with the payload.
type fields struct {
	rest []byte
	bad  bool
}

func (f *fields) fail() { f.rest, f.bad = nil, true }

func (f *fields) number() uint64 {
	n, size := binary.Uvarint(f.rest)
	if size <= 0 {
		f.fail()
		return 0
	}
	f.rest = f.rest[size:]
	return n
}

func (f *fields) numberUpTo(most uint64) uint64 {
	n := f.number()
	if n > most {
		f.fail()
		return 0
	}
	return n
}

func (f *fields) flags(flags ...*bool) {
	bits := f.numberUpTo(1<<len(flags) - 1)
	for i, flag := range flags {
		*flag = bits&(1<<i) != 0
	}
}

func (f *fields) text() string {
	n := f.number()
	if n > uint64(len(f.rest)) {
		f.fail()
		return ""
	}
	text := string(f.rest[:n])
	f.rest = f.rest[n:]
	return text
}

// value returns the rest of the payload.
func (f *fields) value() []byte {
	value := make([]byte, len(f.rest))
	copy(value, f.rest)
	f.rest = nil
	return value
}

// end returns an error if a field was malformed, or if bytes are left.
func (f *fields) end() error {
	if f.bad || len(f.rest) > 0 {
		return ErrProtocol
	}
	return nil
}
