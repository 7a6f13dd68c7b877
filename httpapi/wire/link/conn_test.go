package link

import (
	"bytes"
	"slices"
	"testing"
)

// If this fails, each idle link takes the memory of a busy one, or frames are lost when its buffer grows.
func TestBufferGrowsOnDemand(t *testing.T) {
	for _, c := range []struct {
		lengths []int
		grows   bool
	}{
		{[]int{0, 100, 1000}, false},
		{[]int{100, MaxPayload, 0, 100}, true},
		{slices.Repeat([]int{100}, 500), true},
	} {
		var sent []byte
		for i, length := range c.lengths {
			sent = Frame{Kind: KindData, ID: uint32(i), Payload: bytes.Repeat([]byte{byte(i)}, length)}.Append(sent)
		}
		conn := NewConn(nil, bytes.NewReader(sent))
		var got []byte
		for f, err := conn.Read(); err == nil; f, err = conn.Read() {
			got = f.Append(got)
		}
		if grown := conn.in.Size() > firstReadSize; !bytes.Equal(got, sent) || grown != c.grows {
			t.Errorf("%d frames: read %d of %d bytes, with a buffer of %d", len(c.lengths), len(got), len(sent), conn.in.Size())
		}
	}
}
