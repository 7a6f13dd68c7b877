package coalesce_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/internal/sys/coalesce"
)

func pipe() (*coalesce.Conn, net.Conn) {
	near, far := net.Pipe()
	c := &coalesce.Conn{Conn: near}
	c.Start()
	return c, far
}

// If this fails, a response is damaged, or lost when its connection closes.
func TestEverythingArrivesInFewWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, far := pipe()
		want := make([]byte, 200_000)
		_, _ = rand.NewChaCha8([32]byte{}).Read(want)
		go func() {
			_, _ = io.CopyBuffer(c, struct{ io.Reader }{bytes.NewReader(want)}, make([]byte, 100))
			_ = c.SetWriteDeadline(time.Now()) // as TLS does before it closes
			c.Close()
		}()
		var got []byte
		for reads, buffer := 0, make([]byte, len(want)); ; reads++ {
			synctest.Wait()
			n, err := far.Read(buffer)
			if got = append(got, buffer[:n]...); err != nil {
				if !bytes.Equal(got, want) || reads > 20 {
					t.Errorf("got %d of %d bytes in %d reads", len(got), len(want), reads)
				}
				return
			}
		}
	})
}

// If this fails, a peer that doesn't read takes any amount of memory, or keeps its connection.
func TestPeerDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, far := pipe()
		fill := func() (int64, error) {
			return io.CopyBuffer(c, io.LimitReader(rand.NewChaCha8([32]byte{}), 1<<20), make([]byte, 1<<10))
		}
		_ = c.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := fill(); n > 32<<10 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("accepted %d bytes: %v", n, err)
		}
		_ = c.SetDeadline(time.Time{})
		time.AfterFunc(time.Minute, func() { c.Close() })
		if _, err := fill(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a write that waits during Close: %v", err)
		}
		time.Sleep(2 * time.Second)
		if _, err := far.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the connection is still open: %v", err)
		}
	})
}

// If this fails, a writer never learns that its peer is gone.
func TestFailureIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, far := pipe()
		far.Close()
		_, _ = c.Write([]byte("lost"))
		synctest.Wait()
		if _, err := c.Write([]byte("next")); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v", err)
		}
	})
}
