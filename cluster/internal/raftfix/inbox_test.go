package raftfix

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// callAfter returns a call with one entry of each size.
func callAfter(index uint64, sizes ...int) *raft.AppendEntriesRequest {
	q := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("id"), Addr: []byte("address")},
		Term:      3, PrevLogEntry: index, PrevLogTerm: 2, LeaderCommitIndex: index - 1,
	}
	//lint:ignore SA1019 see addMark
	q.Leader = mark{index, 2, 7}.encode()
	for _, size := range sizes {
		q.Entries = append(q.Entries, &raft.Log{
			Index: lastIndex(q) + 1, Term: 2, Type: raft.LogBarrier, Data: bytes.Repeat([]byte{1}, size), Extensions: []byte("sum"), AppendedAt: time.Unix(5, 6),
		})
	}
	return q
}

func encodeCalls(calls ...*raft.AppendEntriesRequest) []byte {
	var b bytes.Buffer
	for _, q := range calls {
		_ = writeCall(bufio.NewWriter(&b), q)
	}
	return b.Bytes()
}

// withInbox runs a test that plays both the leader and the member's Raft.
func withInbox(t *testing.T, test func(t *testing.T, leader net.Conn, calls <-chan raft.RPC)) {
	synctest.Test(t, func(t *testing.T) {
		leader, member := net.Pipe()
		defer leader.Close()
		calls := make(chan raft.RPC)
		go func() {
			_ = serveInbox(member, calls)
			_ = member.Close()
		}()
		test(t, leader, calls)
	})
}

// If this fails, a member stores other entries than the leader has sent, or confirms some that it has not stored.
func TestInboxJoinsCalls(t *testing.T) {
	withInbox(t, func(t *testing.T, leader net.Conn, calls <-chan raft.RPC) {
		expect := func(call raft.RPC, want *raft.AppendEntriesRequest, count int) {
			if diff := cmp.Diff(want, call.Command); diff != "" {
				t.Error(diff)
			}
			if got, err := readResponse(leader); got != 0 || err != nil {
				t.Errorf("while Raft stores: the response %d, %v; want a pulse", got, err)
			}
			call.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			if got, err := readResponse(leader); got != count {
				t.Errorf("%d calls are confirmed, want %d; error %v", got, count, err)
			}
		}
		_, _ = leader.Write(encodeCalls(callAfter(10, 1)))
		first := <-calls
		_, _ = leader.Write(encodeCalls(callAfter(11, 2, 3), callAfter(13), callAfter(13, 4)))
		expect(first, callAfter(10, 1), 1)
		joined := callAfter(11, 2, 3, 4)
		joined.LeaderCommitIndex = 12
		expect(<-calls, joined, 3)
	})
}

// If this fails, the leader counts entries that the member lacks, waits forever, or fills the member's memory.
func TestInboxCloses(t *testing.T) {
	for name, c := range map[string]struct {
		response *raft.RPCResponse // to the first call
		then     []byte
	}{
		"refused":            {response: &raft.RPCResponse{Response: &raft.AppendEntriesResponse{}}},
		"failed":             {response: &raft.RPCResponse{Error: errors.New("no")}},
		"a gap":              {then: encodeCalls(callAfter(11, 1), callAfter(13, 1))},
		"too much under way": {then: encodeCalls(callAfter(11, MaxGroupBytes), callAfter(12, 1))},
		"a huge length":      {then: binary.AppendUvarint([]byte{3}, 1<<50)},
		"half a call":        {then: encodeCalls(callAfter(11, 100))[:80]},
	} {
		t.Run(name, func(t *testing.T) {
			withInbox(t, func(t *testing.T, leader net.Conn, calls <-chan raft.RPC) {
				_, _ = leader.Write(encodeCalls(callAfter(10, 1)))
				if first := <-calls; c.response != nil {
					first.RespChan <- *c.response
				}
				_, _ = leader.Write(c.then)
				for began := time.Now(); time.Since(began) < 2*callLimit; {
					if accepted, err := readResponse(leader); err != nil {
						return
					} else if accepted > 0 {
						t.Fatalf("%d calls are confirmed", accepted)
					}
				}
				t.Error("the connection stays open")
			})
		})
	}
}
