package link

import (
	"bytes"
	"math"
	"testing"
)

// If this fails, a part of a value looks like a value, or a wrong count makes the client allocate gigabytes.
func TestDamagedTreePage(t *testing.T) {
	key := TreeKey{Key: "k", ContentType: "text/plain", Revision: math.MaxUint64, Version: 128, Value: make([]byte, 127)}
	read := func(body []byte) error {
		r := NewTreeReader(bytes.NewReader(body))
		for range r.Page().Keys {
			r.Key()
		}
		return r.End()
	}
	if length := len(key.Append(nil)); key.Size() != length {
		t.Errorf("Size is %d, but the key has %d bytes", key.Size(), length)
	}
	whole := key.Append((&TreePage{Revision: 301, Next: "k", Keys: 1}).Append(nil))
	longer := append(whole, 0)
	for length := range len(longer) + 1 {
		if err := read(longer[:length]); (err == nil) != (length == len(whole)) {
			t.Errorf("%d of %d bytes: %v", length, len(whole), err)
		}
	}
	if err := read(key.Append((&TreePage{Keys: 1 << 30}).Append(nil))); err != ErrProtocol {
		t.Errorf("too many keys: %v", err)
	}
}
