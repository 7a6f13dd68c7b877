package client

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// pipedLink returns a link, and the end at which the test writes the frames of the node.
func pipedLink(t *testing.T) (*linkConn, net.Conn) {
	ours, node := net.Pipe()
	t.Cleanup(func() { node.Close() })
	go io.Copy(io.Discard, node)
	go node.Write(link.Frame{Kind: link.KindNode, Payload: new(link.Node).Append(nil)}.Append(nil))
	conn, err := newLinkConn(link.NewConn(ours, ours), "", time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return conn, node
}

// If this fails, all calls to a node can hang for ever after a pause of the process. A call's
// deadline, its result and the end of its context then come at once, before the caller runs.
func TestResultAfterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, node := pipedLink(t)
		call := conn.spare.Get().(*linkCall)
		call.conn, call.lane, call.answer.Sent, call.deadline = conn, &conn.compact, time.Now(), time.Now()
		if _, err := conn.start(t.Context(), call, link.KindCall, nil); err != nil {
			t.Fatal(err)
		}
		call.abandon(context.DeadlineExceeded)
		node.Write(link.Frame{Kind: link.KindResult, ID: call.id, Payload: new(link.Result).Append(nil, link.Get)}.Append(nil))
		synctest.Wait()
		if !conn.mu.TryLock() {
			<-call.done
			t.Fatal("the link stays locked until the caller runs, but the caller needs that lock to give up")
		}
		defer conn.mu.Unlock()
		if len(conn.calls) != 0 {
			t.Error("the call has kept its place")
		}
	})
}

// If this fails, the first of many busy callers takes a system call and a round of reads for itself, or
// a single caller waits for another goroutine.
func TestOnlySingleCallerWritesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, node := pipedLink(t)
		for i, burst := range [][]bool{{true}, {true, false}, {false, false}, {false}, {true}} {
			var results []byte
			for _, want := range burst {
				call := conn.spare.Get().(*linkCall)
				call.conn, call.lane, call.deadline = conn, &conn.compact, time.Now().Add(time.Minute)
				if alone, err := conn.start(t.Context(), call, link.KindCall, nil); alone != want || err != nil {
					t.Errorf("burst %d: alone is %t, %v, want %t", i, alone, err, want)
				}
				results = link.Frame{Kind: link.KindResult, ID: call.id, Payload: new(link.Result).Append(nil, link.Get)}.Append(results)
			}
			node.Write(results)
			synctest.Wait()
		}
	})
}
