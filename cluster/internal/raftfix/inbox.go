package raftfix

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/sys/coarse"
)

// pulseEvery is well below the silence after which package transport suspects a connection.
const pulseEvery = 200 * time.Millisecond

// inbox is a member's end of a pipeline. It joins the calls that arrive while Raft stores the ones before, so that
// they share a sync. Otherwise a member with a slower disk than the leader's would fall behind.
type inbox struct {
	conn    net.Conn
	raft    chan<- raft.RPC
	arrived chan struct{} // holds one
	closed  chan struct{}
	open    atomic.Int64 // calls that have begun to arrive, and have no response

	// Owned by serveInbox.
	inCall, hasDeadline bool

	// Guarded by mu.
	mu           sync.Mutex
	joined       *raft.AppendEntriesRequest
	calls, bytes int // of joined
}

// serveInbox passes the calls from conn on to Raft, until one is refused or the connection ends.
func serveInbox(conn net.Conn, to chan<- raft.RPC) error {
	in := &inbox{conn: conn, raft: to, arrived: make(chan struct{}, 1), closed: make(chan struct{})}
	defer close(in.closed)
	go in.respond()
	for r := bufio.NewReaderSize(in, pipelineBuffer); ; {
		in.inCall = false
		if _, err := r.Peek(1); err != nil {
			return err
		}
		in.inCall = true
		in.open.Add(1)
		q, err := readCall(r)
		if err == nil {
			err = in.join(q)
		}
		if err != nil {
			return err
		}
	}
}

// Read reads from the connection. A call that has begun must keep arriving, because the pulses keep the leader waiting.
func (in *inbox) Read(b []byte) (int, error) {
	if in.inCall {
		_ = in.conn.SetReadDeadline(time.Now().Add(callLimit))
	} else if in.hasDeadline {
		_ = in.conn.SetReadDeadline(time.Time{})
	}
	in.hasDeadline = in.inCall
	return in.conn.Read(b)
}

func (in *inbox) join(q *raft.AppendEntriesRequest) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	switch joined := in.joined; {
	case joined == nil:
		in.joined = q
		wake(in.arrived)
	case q.Term != joined.Term || q.PrevLogEntry != lastIndex(joined):
		return errors.New("a call does not continue the one before")
	case in.calls == maxAccepted || len(q.Entries) > 0 && !hasSpace(len(joined.Entries), in.bytes):
		return errors.New("the leader has too much under way")
	default:
		joined.Entries, joined.LeaderCommitIndex = append(joined.Entries, q.Entries...), q.LeaderCommitIndex
	}
	in.calls, in.bytes = in.calls+1, in.bytes+sizeOf(q.Entries)
	return nil
}

// takeJoined empties the inbox.
func (in *inbox) takeJoined() (q *raft.AppendEntriesRequest, calls int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	q, calls = in.joined, in.calls
	in.joined, in.calls, in.bytes = nil, 0, 0
	return q, calls
}

// respond gives Raft one call at a time, and sends pulses while any is open.
func (in *inbox) respond() {
	defer in.conn.Close()
	pulses := time.NewTimer(coarse.Wait(pulseEvery))
	defer pulses.Stop()
	var (
		responses = make(chan raft.RPCResponse, 1)
		call      = raft.RPC{RespChan: responses}
		calls     int             // that were joined into call
		arrived   = in.arrived    // nil while there is a call
		toRaft    chan<- raft.RPC // nil unless Raft has yet to take it
	)
	for {
		select {
		case <-arrived:
			call.Command, calls = in.takeJoined()
			arrived, toRaft = nil, in.raft
		case toRaft <- call:
			call.Command, toRaft = nil, nil
		case response := <-responses:
			a, _ := response.Response.(*raft.AppendEntriesResponse)
			if response.Error != nil || a == nil || !a.Success || writeResponse(in.conn, calls) != nil {
				return
			}
			in.open.Add(-int64(calls))
			arrived = in.arrived
		case <-pulses.C:
			pulses.Reset(coarse.Wait(pulseEvery))
			if in.open.Load() > 0 && writeResponse(in.conn, 0) != nil {
				return
			}
		case <-in.closed:
			return
		}
	}
}
