package storage

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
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
	mask []byte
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
	c := maskedCopies.Get().(*entryCopies)
	size := 0
	for _, log := range logs {
		size += len(log.Data)
	}
	c.data, c.entries, c.pointers = slices.Grow(c.data[:0], size), slices.Grow(c.entries[:0], len(logs)), c.pointers[:0]
	free := c.data[:size]
	for i, log := range logs {
		c.entries = append(c.entries, *log)
		c.pointers = append(c.pointers, &c.entries[i])
		c.entries[i].Data, free = free[:len(log.Data)], free[len(log.Data):]
		m.xor(c.entries[i].Data, log.Data)
	}
	defer maskedCopies.Put(c)
	return m.WAL.StoreLogs(c.pointers)
}

// entryCopies is the memory for one call of StoreLogs. raft-wal keeps none of it.
type entryCopies struct {
	data     []byte
	entries  []raft.Log
	pointers []*raft.Log
}

var maskedCopies = sync.Pool{New: func() any { return new(entryCopies) }}

// xor adds the mask, or removes it.
func (m maskedLog) xor(to, from []byte) {
	for at := 0; at < len(from); at += len(m.mask) {
		subtle.XORBytes(to[at:], from[at:], m.mask)
	}
}
