package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"runtime/debug"
	"sync"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// checkedStable is a raft.StableStore that notices damaged values. With a wrong term or vote, a
// node could vote twice. It stores each value as
//
//	byte  0 … n-1   n … n+3
//	      +---------+-----------------------+
//	      | value   | CRC32C, little endian |
//	      +---------+-----------------------+
//
// where the CRC32C (Castagnoli) covers key and value. Numbers have 8 bytes, big endian.
type checkedStable struct {
	inner *raftboltdb.BoltStore
	name  string // path of the store, for errors
	fault *firstFault
	file  *stableFile // nil until the stores watch their files

	lostVote *lostVote // nil until the stores are open

	mu    sync.Mutex
	pairs map[string][]byte // all of them, in case the file is overwritten; guarded by mu
}

// openStable opens raft/stable.db and verifies every pair in it. Without that, a damaged key
// would only look like a missing one. The lock of the file guards the whole data directory until
// Close.
func openStable(cfg Config, fault *firstFault) (*checkedStable, error) {
	path := cfg.raftPath("stable.db")
	saved, err := readLostVote(cfg)
	if err == nil && len(saved) == 0 {
		err = refuseLostStable(cfg)
	}
	if err != nil {
		return nil, err
	}
	pairs := make(map[string][]byte)
	store, err := openBolt(path, func(bucket string, key, stored []byte) error {
		if bucket != boltStableBucket {
			return fmt.Errorf("bucket %q has an entry: %w", bucket, ErrDamaged)
		}
		pairs[string(key)] = bytes.Clone(stored)
		_, err := cutStableSum(key, stored)
		return err
	})
	if err != nil {
		return nil, err
	}
	s := &checkedStable{inner: store, name: path, fault: fault, pairs: pairs}
	for key, stored := range saved {
		if err := s.write([]byte(key), stored); err != nil {
			return nil, errors.Join(err, s.Close())
		}
		pairs[key] = stored
	}
	return s, nil
}

// refuseLostStable refuses to create a new stable store beside an old log or old snapshots. The
// node would have forgotten its term and vote, and could vote twice. Its new snapshots would also
// sort below the old ones (hashicorp/raft #395).
func refuseLostStable(cfg Config) error {
	for _, kept := range []struct{ dir, suffix string }{
		{cfg.raftPath(), "stable.db"}, // comes first: if it is there, nothing is lost
		{cfg.raftPath("wal"), ".wal"},
		{cfg.raftPath("snapshots"), ""},
	} {
		found, err := holdsData(kept.dir, kept.suffix)
		if err != nil {
			return err
		}
		if found && kept.suffix == "stable.db" {
			return nil
		}
		if found {
			return fmt.Errorf("%s is missing or empty, but %s has raft state: %w; %s",
				cfg.raftPath("stable.db"), kept.dir, ErrDamaged, RejoinAdvice)
		}
	}
	return nil
}

// Close frees the data directory.
func (s *checkedStable) Close() error { return s.inner.Close() }

// Set stores value under key, durably.
func (s *checkedStable) Set(key, value []byte) (err error) {
	defer s.raiseUnlessExpected(&err)
	stored := appendStableSum(key, value)
	if err := s.file.commit(func() error { return s.write(key, stored) }); err != nil {
		return err
	}
	s.mu.Lock()
	s.pairs[string(key)] = stored
	s.mu.Unlock()
	s.lostVote.update()
	return nil
}

func (s *checkedStable) copyPairs() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.pairs)
}

func (s *checkedStable) write(key, stored []byte) (err error) {
	defer containDamage(s.name, &err)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	if err := s.inner.Set(key, stored); err != nil {
		return fmt.Errorf("store %q in %s: %w", key, s.name, err)
	}
	return nil
}

// Get returns a copy of the value of key. If the key was never set, it returns exactly
// raftboltdb.ErrKeyNotFound, because Raft compares the text of the error.
func (s *checkedStable) Get(key []byte) (value []byte, err error) {
	defer s.raiseUnlessExpected(&err)
	defer containDamage(s.name, &err)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	stored, err := s.read(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, raftboltdb.ErrKeyNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read %q from %s: %w", key, s.name, err)
	}
	if value, err = cutStableSum(key, stored); err != nil {
		return nil, fmt.Errorf("read from %s: %w", s.name, err)
	}
	return value, nil
}

func (s *checkedStable) read(key []byte) (stored []byte, err error) {
	if s.file.checkOverwritten() == nil {
		return s.inner.Get(key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, found := s.pairs[string(key)]
	if !found {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return bytes.Clone(stored), nil
}

// SetUint64 stores a number under key, durably. A vote that the next start could miss is an error, but no fault.
func (s *checkedStable) SetUint64(key []byte, value uint64) error {
	err := s.Set(key, binary.BigEndian.AppendUint64(nil, value))
	if err == nil && string(key) == keyVoteTerm {
		return s.lostVote.guard(value)
	}
	return err
}

// GetUint64 returns the number of key, or raftboltdb.ErrKeyNotFound.
func (s *checkedStable) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("read %q from %s: %d bytes are not a number", key, s.name, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

func (s *checkedStable) raiseUnlessExpected(err *error) { _ = s.fault.raiseUnlessExpected(*err) }

func appendStableSum(key, value []byte) []byte {
	stored := append(make([]byte, 0, len(value)+4), value...)
	return binary.LittleEndian.AppendUint32(stored, stableSum(key, value))
}

func cutStableSum(key, stored []byte) ([]byte, error) {
	at := len(stored) - 4
	if at < 0 {
		return nil, fmt.Errorf("key %q has no checksum: %w", key, ErrDamaged)
	}
	value := stored[:at:at]
	if want, got := binary.LittleEndian.Uint32(stored[at:]), stableSum(key, value); want != got {
		return nil, fmt.Errorf("key %q has checksum %08x, content gives %08x: %w", key, want, got, ErrDamaged)
	}
	return value, nil
}

func stableSum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}
