package publish

import (
	"encoding/hex"
	"errors"
	"hash"
	"io"
)

// verifier reads an object and knows at its end whether it is the published one.
type verifier struct {
	object  io.ReadCloser
	pointer *Pointer
	hash    hash.Hash
	size    int64
}

// Read implements io.Reader.
func (v *verifier) Read(b []byte) (int, error) {
	n, err := v.object.Read(b)
	v.hash.Write(b[:n])
	v.size += int64(n)
	if v.size > v.pointer.Size {
		return n, &ContentError{Pointer: *v.pointer, Size: v.size}
	}
	if errors.Is(err, io.EOF) {
		if sum := hex.EncodeToString(v.hash.Sum(nil)); sum != v.pointer.SHA256 || v.size != v.pointer.Size {
			return n, &ContentError{Pointer: *v.pointer, Size: v.size, SHA256: sum}
		}
	}
	return n, err
}

// Close implements io.Closer.
func (v *verifier) Close() error { return v.object.Close() }
