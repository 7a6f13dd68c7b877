package link

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, a client escapes the deadline of an answer by giving credit and reading slowly.
func TestDeadlineDespiteCredit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		conn := NewConn(ours, ours)
		defer conn.Close()
		for range 2 { // pieces of other calls
			conn.Queue(Frame{Kind: KindData, ID: 1, Payload: make([]byte, MaxPayload)})
		}
		time.AfterFunc(2*time.Second, func() { theirs.Read(make([]byte, writeSize)) })
		s := NewStream(conn, 2, 0)
		s.WriteDeadline = time.Now().Add(time.Second)
		if _, err := s.Write([]byte("late")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a write after the deadline: %v", err)
		}
	})
}
