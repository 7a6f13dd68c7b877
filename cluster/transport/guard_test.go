package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// answerCalls serves a connection like a node that knows no pings. It answers them at once with an error,
// and other calls after a delay.
func answerCalls(conn net.Conn, from io.Reader, delay time.Duration) {
	for {
		id, method, _, err := readCall(from)
		if err != nil {
			return
		}
		if method == methodPing {
			_, _ = conn.Write(appendCall(nil, id, statusError, []byte("unknown method")))
			continue
		}
		time.AfterFunc(delay, func() { _, _ = conn.Write(appendCall(nil, id, statusAnswer, nil)) })
	}
}

// narrowLink delivers twice as much as the slowest link that is supported.
type narrowLink struct{ io.Reader }

func (l narrowLink) Read(b []byte) (int, error) {
	n, err := l.Reader.Read(b)
	<-time.After(time.Duration(n) * time.Second / (2 * slowestLink))
	return n, err
}

// If this fails, calls wait for a connection that a firewall has forgotten, or are lost because the other
// node or the link is slow.
func TestDeadOrSlowConnection(t *testing.T) {
	const never = time.Hour
	discard := func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
	for name, c := range map[string]struct {
		serve       func(net.Conn)
		reachableIn time.Duration // on a new connection
		payload     int
		lostWithin  time.Duration // 0 if the call must be answered
	}{
		"forgotten":     {serve: discard, lostWithin: 1500 * time.Millisecond},
		"host is gone":  {serve: discard, reachableIn: never, lostWithin: answerLimit + time.Second},
		"slow decision": {serve: func(conn net.Conn) { answerCalls(conn, conn, 30*time.Second) }},
		"narrow link":   {serve: func(conn net.Conn) { answerCalls(conn, narrowLink{conn}, 0) }, payload: 1 << 20},
		"paused": {reachableIn: 5 * time.Second, serve: func(conn net.Conn) {
			<-time.After(5*time.Second + 100*time.Millisecond)
			answerCalls(conn, conn, 0)
		}},
		"forgotten during a slow decision": {lostWithin: 4500 * time.Millisecond, serve: func(conn net.Conn) {
			_ = conn.SetDeadline(time.Now().Add(3 * time.Second))
			answerCalls(conn, conn, never)
			_ = conn.SetDeadline(time.Time{})
			discard(conn)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, theirs := net.Pipe()
				go c.serve(theirs)
				peers := NewPeers(nil, 0)
				defer time.Sleep(time.Second) // until the narrow link is empty
				defer peers.Close()
				l, began := peers.line(target{id: "b"}), time.Now()
				conn := newGuardedConn(ours, l, func(context.Context) error {
					if time.Since(began) < c.reachableIn {
						return errors.New("no answer")
					}
					return nil
				})
				l.conn, l.out = conn, newOutbox(conn)
				go l.receive(conn)
				go conn.closeIfDead()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := peers.Call(ctx, "b", "", 1, make([]byte, c.payload))
				_, lost := errors.AsType[*LostError](err)
				if took := time.Since(began); lost != (c.lostWithin > 0) || lost && took > c.lostWithin {
					t.Errorf("the call ended after %s with the error %v", took, err)
				}
			})
		})
	}
}

// If this fails, a follower gets no entries for ten seconds because a connection has died in its handshake.
func TestSlowDialIsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, slowPeer := net.Pipe()
		quick, _ := net.Pipe()
		began := time.Now()
		conn, err := dialTwiceIfSlow(func() (net.Conn, error) {
			if time.Since(began) > 0 {
				return quick, nil
			}
			time.Sleep(answerLimit)
			return slow, nil
		})
		if took := time.Since(began); conn != quick || took > 2*time.Second {
			t.Errorf("after %s, the second connection is not in use: %v", took, err)
		}
		if _, err := slowPeer.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the first connection was not closed: %v", err)
		}
	})
}
