package links

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// pipedLink returns a link, and the end at which the test writes the frames of the node.
func pipedLink(t *testing.T) (*Conn, net.Conn) {
	ours, node := net.Pipe()
	t.Cleanup(func() { node.Close() })
	go io.Copy(io.Discard, node)
	go node.Write(link.Frame{Kind: link.KindNode, Payload: new(link.Node).Append(nil)}.Append(nil))
	conn, err := Open(ours, ours, "", time.Second)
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
		call := new(Call)
		call.Reset(conn, time.Now(), time.Now())
		call.lane = &conn.compact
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
				call := new(Call)
				call.Reset(conn, time.Now(), time.Now().Add(time.Minute))
				call.lane = &conn.compact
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

// If this fails, calls keep vanishing in a dead connection, or one that is only busy is replaced.
func TestSilenceEndsWithAnyFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, node := pipedLink(t)
		var call Call
		call.Reset(conn, time.Now(), time.Now().Add(MinSilence))
		if err := call.SendCompact(t.Context(), &link.Call{Op: link.Get, Key: "k"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		if !conn.HasLostCall() || !conn.IsSilent() {
			t.Error("the link is not silent after a timeout")
		}
		node.Write(link.Frame{Kind: link.KindNode, Payload: new(link.Node).Append(nil)}.Append(nil))
		synctest.Wait()
		if conn.HasLostCall() || conn.IsSilent() {
			t.Error("the link is still silent after a frame")
		}
	})
}

// If this fails, a program that is busy with reads loses its locks.
func TestFullLaneKeepsNoRenewalOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := pipedLink(t)
		queue := func(op link.Op) bool {
			call := new(Call)
			call.Reset(conn, time.Now(), time.Now().Add(time.Minute))
			return call.TryQueue(&link.Call{Op: op, Key: "k"})
		}
		for reads := 0; queue(link.Get); reads++ {
			if reads >= link.MaxCalls {
				t.Fatal("the reads have more places than the node allows")
			}
		}
		if !queue(link.Renew) {
			t.Error("the renewal got no place")
		}
	})
}
