package migrate

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"
)

// This file has the little that a migration must know about the Raft state of format 1. It shares
// no code with package storage, which follows later formats.
const (
	stableFile = "stable.db"
	boltFile   = "log.db"
	walDir     = "wal"

	storeWAL  = "wal"
	storeBolt = "boltdb"

	keyOwnAddress  = "fencekv/place"  // a node calls it at its start, to find a copy of itself
	keyAddressBook = "fencekv/places" // of the other members
	keyWALMeta     = "fencekv/wal-meta"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// isolate makes the node the only member of its cluster, and lets it forget all addresses. It then
// elects itself, commits its whole log, and has nobody to call. isolate returns the address at which
// the node ran last.
func (n oldNode) isolate(end logEnd) (address raft.ServerAddress, err error) {
	db, err := raftboltdb.NewBoltStore(n.raftPath(stableFile))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	stable := stableStore{db}
	var own struct{ Address raft.ServerAddress }
	if err := stable.load(keyOwnAddress, &own); err != nil {
		return "", err
	}
	if err := errors.Join(stable.save(keyOwnAddress, struct{}{}), stable.save(keyAddressBook, struct{}{})); err != nil {
		return "", err
	}
	entry := &raft.Log{
		Index: end.Index + 1, Term: end.Term, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(alone(n.id, loopback)),
	}
	addChecksum(entry)
	if n.logStore() == storeBolt {
		return own.Address, appendToBolt(n.raftPath(boltFile), entry)
	}
	return own.Address, appendToWAL(n.raftPath(walDir), stable, entry)
}

// addChecksum sets the extensions of an entry: 0xFC, 0x01, and the CRC32C of its index, term, type
// and data. All numbers are little endian.
func addChecksum(entry *raft.Log) {
	covered := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, entry.Index), entry.Term)
	covered = append(append(covered, byte(entry.Type)), entry.Data...)
	entry.Extensions = binary.LittleEndian.AppendUint32([]byte{0xFC, 0x01}, crc32.Checksum(covered, castagnoli))
}

func appendToBolt(path string, entry *raft.Log) error {
	log, err := raftboltdb.NewBoltStore(path)
	if err != nil {
		return err
	}
	return errors.Join(log.StoreLog(entry), log.Close())
}

func appendToWAL(dir string, stable stableStore, entry *raft.Log) (err error) {
	log, err := wal.Open(dir, wal.WithMetaStore(stable), wal.WithLogger(hclog.NewNullLogger()), wal.WithSegmentSize(1<<20))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	first, firstErr := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err := errors.Join(firstErr, lastErr); err != nil {
		return err
	}
	// The log ends before the snapshot if the node was killed while it installed one. raft-wal
	// accepts no gap.
	if last != 0 && last+1 < entry.Index {
		if err := log.DeleteRange(first, last); err != nil {
			return err
		}
	}
	return log.StoreLog(entry)
}

// stableStore has records of JSON. Each is followed by the CRC32C of its key and itself, which the
// old binary has verified. raft-wal keeps its list of segments there.
type stableStore struct{ db *raftboltdb.BoltStore }

func (s stableStore) load(key string, record any) error {
	stored, err := s.db.Get([]byte(key))
	if err == nil {
		err = json.Unmarshal(stored[:max(0, len(stored)-crc32.Size)], record)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	return nil
}

func (s stableStore) save(key string, record any) error {
	value, err := json.Marshal(record)
	if err != nil {
		return err
	}
	sum := crc32.Checksum(append([]byte(key), value...), castagnoli)
	return s.db.Set([]byte(key), binary.LittleEndian.AppendUint32(value, sum))
}

// Load implements types.MetaStore.
func (s stableStore) Load(string) (state types.PersistentState, err error) {
	err = s.load(keyWALMeta, &state)
	return state, err
}

// CommitState implements types.MetaStore.
func (s stableStore) CommitState(state types.PersistentState) error { return s.save(keyWALMeta, state) }

// GetStable implements types.MetaStore. Only Raft would call it.
func (s stableStore) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// SetStable implements types.MetaStore. Only Raft would call it.
func (s stableStore) SetStable([]byte, []byte) error { return errors.ErrUnsupported }

// Close implements types.MetaStore. The store stays open.
func (s stableStore) Close() error { return nil }
