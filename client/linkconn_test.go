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

// If this fails, all calls to a node can hang for ever after a pause of the process. A call's
// deadline, its result and the end of its context then come at once, before the caller runs.
func TestResultAfterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, node := net.Pipe()
		defer node.Close()
		go io.Copy(io.Discard, node)
		go node.Write(link.Frame{Kind: link.KindNode, Payload: new(link.Node).Append(nil)}.Append(nil))
		conn, err := newLinkConn(link.NewConn(ours, ours), time.Second)
		if err != nil {
			t.Fatal(err)
		}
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
