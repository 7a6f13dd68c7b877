package socket

import (
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// If this fails, TLS handshakes go before Raft's messages and the requests on open connections.
func TestYieldLetsInputThrough(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	from, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	defer to.Close()
	var received atomic.Int64
	go func() {
		for b := make([]byte, 1); ; received.Add(1) {
			if _, err := from.Read(b); err != nil {
				return
			}
		}
	}()
	const sent = 50
	for range sent {
		if _, err := to.Write([]byte{0}); err != nil {
			t.Fatal(err)
		}
		Yield(time.Hour)
	}
	if got := received.Load(); got < sent-5 { // the order within one round is open
		t.Errorf("the reader has got %d of %d bytes", got, sent)
	}
}
