package raftfix

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/transport"
)

// What travels in a pipeline. The numbers of a call are uvarints, and the fields in quotes begin with their length.
//
//	call:      | Raft's protocol | "ID" | "address" | "mark" | term | previous index | previous term | commit index | count | entries |
//	entry:     | term | type | appended at, in Unix nanoseconds | "data" | "extensions" |
//	response:  | how many more calls are accepted and on disk, 2 bytes, big endian |
//
// A response of 0 is a pulse. A member refuses a call by closing the connection.
const (
	pipelineBuffer = 64 << 10
	maxCallBytes   = MaxGroupBytes + 2*transport.MaxPayload // the last entry may exceed MaxGroupBytes
	maxAccepted    = 1<<16 - 1
)

func writeCall(w *bufio.Writer, q *raft.AppendEntriesRequest) error {
	numbers := func(all ...uint64) {
		for _, n := range all {
			_, _ = w.Write(binary.AppendUvarint(w.AvailableBuffer(), n)) // Flush returns the error
		}
	}
	fields := func(all ...[]byte) {
		for _, b := range all {
			numbers(uint64(len(b)))
			_, _ = w.Write(b)
		}
	}
	numbers(uint64(q.ProtocolVersion))
	//lint:ignore SA1019 see addMark
	fields(q.ID, q.Addr, q.Leader)
	numbers(q.Term, q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex, uint64(len(q.Entries)))
	for _, entry := range q.Entries {
		numbers(entry.Term, uint64(entry.Type), uint64(entry.AppendedAt.UnixNano()))
		fields(entry.Data, entry.Extensions)
	}
	return w.Flush()
}

func readCall(from *bufio.Reader) (*raft.AppendEntriesRequest, error) {
	r, q := callReader{from: from, space: maxCallBytes}, new(raft.AppendEntriesRequest)
	q.ProtocolVersion = raft.ProtocolVersion(r.number())
	//lint:ignore SA1019 see addMark
	q.ID, q.Addr, q.Leader = r.field(), r.field(), r.field()
	q.Term, q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex = r.number(), r.number(), r.number(), r.number()
	entries := make([]raft.Log, r.numberUpTo(maxUnconfirmed))
	q.Entries = make([]*raft.Log, len(entries))
	for i := range entries {
		entries[i] = raft.Log{
			Index: q.PrevLogEntry + uint64(i) + 1, Term: r.number(), Type: raft.LogType(r.number()),
			AppendedAt: time.Unix(0, int64(r.number())), Data: r.field(), Extensions: r.field(),
		}
		q.Entries[i] = &entries[i]
	}
	return q, r.err
}

// callReader reads the parts of one call. After an error it reads nothing more.
type callReader struct {
	from  *bufio.Reader
	space uint64 // for further fields
	err   error
}

func (r *callReader) number() (n uint64) {
	if r.err == nil {
		n, r.err = binary.ReadUvarint(r.from)
	}
	return n
}

func (r *callReader) numberUpTo(most uint64) uint64 {
	n := r.number()
	if r.err == nil && n > most {
		r.err = fmt.Errorf("a call has the length %d where %d is the most", n, most)
	}
	if r.err != nil {
		return 0
	}
	return n
}

func (r *callReader) field() []byte {
	size := r.numberUpTo(r.space)
	if size == 0 {
		return nil
	}
	b := make([]byte, size)
	r.space -= size
	_, r.err = io.ReadFull(r.from, b)
	return b
}

func writeResponse(w io.Writer, accepted int) error {
	_, err := w.Write(binary.BigEndian.AppendUint16(nil, uint16(accepted)))
	return err
}

func readResponse(r io.Reader) (accepted int, err error) {
	var b [2]byte
	_, err = io.ReadFull(r, b[:])
	return int(binary.BigEndian.Uint16(b[:])), err
}
