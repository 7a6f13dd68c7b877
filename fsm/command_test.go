package fsm

import (
	"bytes"
	"crypto/sha256"
	"testing"

	"github.com/fencekv/fencekv/fsm/codec"
)

// If this fails, a put that is sent again after an upgrade is refused as another request.
func TestFingerprintOfPutHashesItsFields(t *testing.T) {
	for _, size := range []int{0, 1, 127, 128, 70_000} {
		put := &Put{Key: "app/a", ContentType: "text/plain", Value: bytes.Repeat([]byte{7}, size)}
		var e codec.Encoder
		e.Byte(2)
		e.String("alice")
		e.Byte(byte(KindPut))
		e.String(put.Key)
		encodeCondition(&e, put.If)
		e.String(put.ContentType)
		e.Blob(put.Value)
		if got, want := fingerprint("alice", put), sha256.Sum256(e.Bytes); got != want {
			t.Errorf("a value of %d bytes has the fingerprint %x, want %x", size, got, want)
		}
	}
}
