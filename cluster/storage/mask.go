package storage

import (
	"bytes"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
)

// maskedLog combines the data of each entry with a random mask before it goes to the disk. This is no
// encryption. It keeps clients from choosing the bytes in the file: after a torn write, a value that
// looks like a batch of the log would count as damage, and the node would not start. See findWALBatch.
type maskedLog struct {
	*wal.WAL
	mask    []byte
	scratch *scratch
}

func newMaskedLog(log *wal.WAL, mask []byte) maskedLog {
	m := maskedLog{log, mask, &scratch{}}
	// wal.Open accepts a codec only for a new format, but this one writes raft-wal's own.
	wal.WithCodec(m.scratch)(log)
	return m
}

// loadMask returns the mask of a data directory. It makes one at the first start.
func loadMask(stable *checkedStable) ([]byte, error) {
	mask, err := stable.Get([]byte(keyLogMask))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		mask = make([]byte, 256)
		rand.Read(mask) // never fails: it ends the process instead
		err = stable.Set([]byte(keyLogMask), mask)
	}
	if err != nil {
		return nil, fmt.Errorf("load the mask of the log: %w", err)
	}
	return mask, nil
}

// GetLog implements raft.LogStore.
func (m maskedLog) GetLog(index uint64, log *raft.Log) error {
	if err := m.WAL.GetLog(index, log); err != nil {
		return err
	}
	m.xor(log.Data, log.Data)
	return nil
}

// StoreLog implements raft.LogStore.
func (m maskedLog) StoreLog(log *raft.Log) error { return m.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It masks copies, because Raft still uses the entries.
func (m maskedLog) StoreLogs(logs []*raft.Log) error {
	s := m.scratch
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used = 0
	s.entries, s.pointers = slices.Grow(s.entries[:0], len(logs)), s.pointers[:0]
	for i, log := range logs {
		s.entries = append(s.entries, *log)
		s.pointers = append(s.pointers, &s.entries[i])
		s.entries[i].Data = s.reserve(len(log.Data))
		m.xor(s.entries[i].Data, log.Data)
	}
	defer clear(s.entries)
	return m.WAL.StoreLogs(s.pointers)
}

// xor adds the mask, or removes it.
func (m maskedLog) xor(to, from []byte) {
	for at := 0; at < len(from); at += len(m.mask) {
		subtle.XORBytes(to[at:], from[at:], m.mask)
	}
}

// scratch is the memory that each call of StoreLogs uses again. raft-wal keeps none of it. Without
// it, the copies of entries are a quarter of a node's garbage.
type scratch struct {
	wal.BinaryCodec

	// Guarded by mu, which StoreLogs holds.
	mu       sync.Mutex
	entries  []raft.Log
	pointers []*raft.Log
	used     int // of data
	data     [512 << 10]byte
}

func (s *scratch) reserve(size int) []byte {
	if size > len(s.data)-s.used {
		return make([]byte, size)
	}
	s.used += size
	return s.data[s.used-size : s.used : s.used]
}

// Encode implements wal.Codec. raft-wal passes an empty buffer for each entry, which would grow in steps.
func (s *scratch) Encode(log *raft.Log, w io.Writer) error {
	const otherFields = 64 // bytes
	if buffer, ok := w.(*bytes.Buffer); ok && buffer.Len() == 0 {
		*buffer = *bytes.NewBuffer(s.reserve(len(log.Data) + otherFields)[:0])
	}
	return s.BinaryCodec.Encode(log, w)
}
